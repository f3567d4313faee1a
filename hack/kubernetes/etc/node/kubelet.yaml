apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $address
authentication: {x509: {clientCAFile: $keys/kubelet-client.crt}}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
# cgroupfs needs no systemd. Each node has its own root, or two kubelets would kill each other's pods.
cgroupDriver: cgroupfs
cgroupRoot: /$cgroup
failCgroupV1: false
failSwapOn: false
makeIPTablesUtilChains: false
# CoreDNS runs next to the API server and is reached without a Service.
clusterDNS: ["$control_plane"]
clusterDomain: cluster.local
resolvConf: ""
podLogsDir: $folder/log/pods
volumePluginDir: $folder/kubelet/volume-plugins
# Both nodes see the whole disk and memory of a shared host.
evictionHard: {memory.available: 1%, nodefs.available: 1%, imagefs.available: 1%}
imageGCHighThresholdPercent: 100
maxParallelImagePulls: 2
serializeImagePulls: false
# A hung container engine is noticed after this time. The default is two minutes.
runtimeRequestTimeout: 40s
