apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clientConnection: {kubeconfig: $keys/kube-proxy.kubeconfig}
hostnameOverride: $name
clusterCIDR: $all_pods
# Limits of connection tracking belong to the machine, not to the namespace: 0 leaves them alone.
conntrack: {maxPerCore: 0, min: 0, tcpCloseWaitTimeout: 0s, tcpEstablishedTimeout: 0s}
