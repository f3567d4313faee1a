"""The container's main process: ``entry`` prepares the pod, then executes the supervisor."""
