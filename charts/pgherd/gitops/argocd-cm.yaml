# Argo CD's health checks for pgherd's clusters and databases. Merge them into Argo CD's configuration:
#
#   kubectl -n argocd patch configmap argocd-cm --patch-file argocd-cm.yaml
data:
  resource.customizations.health.acid.zalan.do_postgresql: |
    local function health(word, message)
      return {status = word, message = message or ""}
    end

    local status = obj.status or {}
    -- Old versions of the Zalando operator wrote one word.
    if type(status) == "string" then
      status = {PostgresClusterStatus = status}
    end
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, stalled, reconciling = conditions.Ready, conditions.Stalled or {}, conditions.Reconciling or {}
    local summary = status.PostgresClusterStatus or ""

    if obj.metadata.deletionTimestamp ~= nil then
      return health("Progressing", "The cluster is being deleted")
    end
    -- The Zalando operator writes neither conditions nor a generation.
    if summary == "" or (ready ~= nil and status.observedGeneration ~= obj.metadata.generation) then
      return health("Progressing", "The operator has not processed the manifest yet")
    end
    if stalled.status == "True" then
      return health("Degraded", stalled.message)
    end
    if reconciling.status == "True" then
      -- A change gets time to succeed. A cluster that stops serving without one is degraded at once.
      local is_down = reconciling.reason == "Recovering" and ready.status == "False"
      return health(is_down and "Degraded" or "Progressing", reconciling.message)
    end
    if summary == "Running" then
      return health("Healthy", ready and ready.message or summary)
    end
    return health((summary == "Creating" or summary == "Updating") and "Progressing" or "Degraded", summary)
  resource.customizations.health.pgherd.io_PostgresDatabase: |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, stalled = conditions.Ready or {}, conditions.Stalled or {}

    if status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "The operator has not processed the manifest yet"}
    end
    if stalled.status == "True" then
      return {status = "Degraded", message = stalled.message or ""}
    end
    return {status = ready.status == "True" and "Healthy" or "Progressing", message = ready.message or ""}
  resource.customizations.health.pgherd.io_PostgresOperation: |
    local status = obj.status or {}
    local results = {Succeeded = "Healthy", Failed = "Degraded"}
    return {status = results[status.phase or ""] or "Progressing", message = status.message or ""}
