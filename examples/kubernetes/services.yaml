# Servers that share their sessions, in Kubernetes. This file has what both kinds of servers need. Beside it are
#
# - statefulset.yaml: pods with volume claims, which keep the sessions even if all pods end
# - deployment.yaml: in its place, for clusters without persistent volumes
# - network-policy.yaml: closes the members' ports to other pods
#
#   kubectl create secret generic shop-cluster --from-literal=secret="$(openssl rand -base64 32)"
#   kubectl apply -f services.yaml -f network-policy.yaml -f statefulset.yaml
#
# The image is that of ../compose.yaml. Push it to your registry, and change `image`.
#
# Tested: these files under a real control plane, with processes in place of containers. See lib/docs/reference/versions.md.

# The servers find each other by this name. It leads to the addresses of all pods.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  clusterIP: None
  # A server becomes ready after it has found the others, or itself.
  publishNotReadyAddresses: true
  selector:
    app: shop
  ports:
    - name: members
      port: 4000
---
# Browsers, or your ingress, come in here. Any pod can answer.
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector:
    app: shop
  ports:
    - name: http
      port: 80
      targetPort: http
---
# A drain of several nodes replaces one pod at a time, so that the others keep serving.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: shop
