# kubectl apply --server-side -k manifests
# An operator in another namespace, another image, other settings: an overlay of your own with this folder as a resource.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- crds.yaml
- database-pods.yaml
- operator.yaml
# Before Kubernetes 1.30, remove the next line (docs/deletion.md).
- deletion-protection.yaml
