# Saves a snapshot each hour, and copies it to object storage. deploy/backup/README.md has the steps.
# It asks the cluster for a new snapshot, since the replicas' volumes are bound to their machines.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: slim-cp-backup
spec:
  schedule: "0 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels: {app.kubernetes.io/name: slim-cp-backup} # for a NetworkPolicy
        spec:
          imagePullSecrets: [] # those of your replicas, such as [{name: SECRET}]
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          initContainers:
            - name: save
              image: registry.example.org/slim-cp:0.11.0 # the image of your replicas
              command:
                - slim-cp
                - snapshot
                - save
                - /scratch/state.snapshot
                - --server=slim-control.slim.svc:50051
                - --tls.ca_file=/credentials/ca.pem
                - --tls.cert_file=/credentials/operator.pem
                - --tls.key_file=/credentials/operator.key
              securityContext: &restricted
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: scratch, mountPath: /scratch}
                - {name: credentials, mountPath: /credentials}
          containers:
            - name: upload
              image: docker.io/rclone/rclone:1.73.3
              command:
                - sh
                - -c
                - >-
                  rclone copyto --config /credentials/rclone.conf --ignore-existing /scratch/state.snapshot
                  "backup:kubernetes/slim-cp-$(date -u +%Y%m%dT%H%M%SZ).snapshot"
              securityContext: *restricted
              volumeMounts:
                - {name: scratch, mountPath: /scratch}
                # This container does not get the administrator's key.
                - {name: credentials, mountPath: /credentials/rclone.conf, subPath: rclone.conf}
          volumes:
            - {name: scratch, emptyDir: {}}
            - {name: credentials, secret: {secretName: slim-cp-backup}}
