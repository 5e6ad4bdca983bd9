# A Ray cluster that judges for halo-forge (docs/reference/cluster.md). Run the commands in the head's pod:
#   kubectl exec -it svc/halo-forge-head-svc -- halo-forge benchmark score … --cluster auto
apiVersion: ray.io/v1
kind: RayCluster
metadata:
  name: halo-forge
spec:
  rayVersion: "2.61.0"
  authOptions:
    mode: token
  headGroupSpec:
    rayStartParams:
      num-cpus: "0" # it only hands out samples
    template:
      spec:
        containers:
          - name: ray-head
            image: &image registry.example.com/halo-forge:2.0.0
            env: &env
              - name: RAY_worker_niceness
                value: "0"
              - name: RAY_memory_monitor_refresh_ms
                value: "0"
              - name: RAY_USAGE_STATS_ENABLED
                value: "0"
            resources: &resources
              requests: { cpu: "4", memory: 16Gi }
              limits: { cpu: "4", memory: 16Gi }
            securityContext: &unprivileged # see docs/reference/sandbox.md
              allowPrivilegeEscalation: false
              seccompProfile:
                type: RuntimeDefault
  workerGroupSpecs:
    - groupName: judges
      replicas: 4 # a run uses the machines that there are, and asks for no further ones
      minReplicas: 4
      maxReplicas: 4
      rayStartParams: {}
      template:
        spec:
          containers:
            - name: ray-worker
              image: *image
              env: *env
              resources: *resources
              securityContext: *unprivileged
