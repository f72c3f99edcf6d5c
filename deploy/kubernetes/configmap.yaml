# The configuration. After a change, run: kubectl rollout restart deployment/magne-actors
apiVersion: v1
kind: ConfigMap
metadata:
  name: magne-actors
  labels: {app.kubernetes.io/name: magne-actors}
data:
  magne.yaml: |
    version: 1
    broker:
      url: ${MAGNE_BROKER_URL}
    shutdown: 50s # 10 s less than terminationGracePeriodSeconds in deployment.yaml
    fleet: {} # lets commands such as `status --all` and the web UI see all pods
    metrics:
      listen: 0.0.0.0:9670
    control:
      token: ${MAGNE_CONTROL_TOKEN}
      web:
        listen: 0.0.0.0:9671
        url: https://example.com/jobs/ # the host and path in web.yaml
    pools:
      work:
        mode: process
        workers: 2
        timeout: {soft: 25s, hard: 30s}
        on_exhausted: escalate # exit if the workers keep crashing, so that Kubernetes restarts the container
        process:
          command: [python3, -m, magne_actors, "tasks:worker"]
          env_inherit: ["*"] # all variables of the container except MAGNE_*
