"""The container's main process: ``entry`` prepares the pod, then executes ``loop``, the parent of Patroni."""
