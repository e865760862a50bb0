# Servers that share their sessions, in Kubernetes. This file has what both kinds of servers need. Beside it are
#
# - deployment.yaml: pods with a new name each time
# - statefulset.yaml: pods that keep their names, shop-0 to shop-2. Use it if a load balancer goes by the server's name.
#
#   kubectl create secret generic shop-cluster --from-literal=secret="$(openssl rand -base64 32)"
#   kubectl apply -f services.yaml -f deployment.yaml
#
# The image is that of ../compose.yaml. Push it to your registry, and change `image`.
#
# Tested: container.mjs with the environment of these files, on two hosts with a DNS server. The files themselves have not been
# applied to a cluster.

# The servers find each other by this name. It leads to the addresses of all pods.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  clusterIP: None
  # A server becomes ready after it has found the others.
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
# The sessions are in the pods. If all pods stop at the same time, the sessions are gone.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: shop
