# Three servers whose pods keep their names and their volumes, shop-0 to shop-2. Begin with services.yaml.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  replicas: 3
  serviceName: shop-members
  # After a stop, all pods start together, so none serves from an old folder while the newest is missing.
  # Updates still replace one pod after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: shop
  # A claim outlives its pod, so a bug that ends all servers logs nobody out, and neither does the rollback. It uses your default
  # storage class. Choose block storage, not a network file system.
  volumeClaimTemplates:
    - metadata:
        name: sessions
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 2Gi }
  template:
    metadata:
      labels:
        app: shop
    spec:
      # After SIGTERM a server answers for 5 more seconds, until no new request comes. Then it finishes its requests and hands
      # over what only it has. This takes at most 25 seconds by default, and a cleanup 10 more. It needs no preStop hook.
      terminationGracePeriodSeconds: 40
      # Spreads the pods over the nodes. With DoNotSchedule, a drained pod could find no node in the zone of its volume.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app: shop
      # With the settings of the container, this meets the Pod Security level "restricted". 1000 is the user "node" of the image.
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        # A new volume belongs to root. This lets the user write to it.
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: shop
          image: shop:1
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          env:
            # The same on all pods: encrypts the traffic between them, and signs the cookies.
            - name: CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: shop-cluster
                  key: secret
            - name: CLUSTER_DNS
              value: shop-members:4000
            # The member has the name of its pod.
            - name: HOSTNAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CLUSTER_LOCATION
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: SESSION_DIR
              value: /sessions
          volumeMounts:
            - name: sessions
              mountPath: /sessions
          ports:
            - name: http
              containerPort: 8080
            - name: members
              containerPort: 4000
          # 503 while the server starts, stops or is behind the others.
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            # A busy moment must not take a pod out, because the others would get its load. A pod that stops is taken out anyway.
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # Every pod holds all sessions, and 1Gi is enough for 100,000 of 1 KB. The sessions' own limit follows from the container's.
          # With an equal request, a node that is short of memory evicts other pods first.
          resources:
            requests: { cpu: 250m, memory: 1Gi }
            limits: { memory: 1Gi }
