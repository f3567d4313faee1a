# k9s shortcuts for the postgresqls view. Copy this to the plugins.yaml that `k9s info` shows.
plugins:
  pgherd-status:
    shortCut: Shift-S
    description: Members and conditions
    scopes: [postgresqls]
    command: sh
    background: false
    args: [-c, 'pgherd status "$1" -n "$2" --context "$3" | less -R', sh, $NAME, $NAMESPACE, $CONTEXT]
  pgherd-why:
    shortCut: Shift-W
    description: History of changes
    scopes: [postgresqls]
    command: sh
    background: false
    args: [-c, 'pgherd why "$1" -n "$2" --context "$3" | less -R', sh, $NAME, $NAMESPACE, $CONTEXT]
  pgherd-plan:
    shortCut: Shift-P
    description: Pending changes
    scopes: [postgresqls]
    command: sh
    background: false
    args: [-c, 'pgherd plan "$1" --why -n "$2" --context "$3" | less -R', sh, $NAME, $NAMESPACE, $CONTEXT]
  pgherd-psql:
    shortCut: Shift-Q
    description: psql in the primary's pod
    scopes: [postgresqls]
    command: pgherd
    background: false
    args: [psql, $NAME, -n, $NAMESPACE, --context, $CONTEXT]
  pgherd-switchover:
    shortCut: Shift-O
    description: Switch over to a replica
    scopes: [postgresqls]
    command: pgherd
    background: false
    args: [switchover, $NAME, -n, $NAMESPACE, --context, $CONTEXT]
