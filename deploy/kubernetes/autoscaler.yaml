# Scales the workers by the number of waiting and running jobs. The cluster must provide the external metric
# magne_backlog; docs/kubernetes.md has the rule for prometheus-adapter.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: magne-actors
  labels: {app.kubernetes.io/name: magne-actors}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: magne-actors}
  minReplicas: 2 # never 0: jobs that wait in the job store need a running pod
  maxReplicas: 10
  metrics:
    - type: External
      external:
        metric:
          name: magne_backlog
          selector:
            matchLabels: {pool: work}
        target: {type: AverageValue, averageValue: "100"} # waiting and running jobs for each pod
  behavior:
    scaleDown:
      policies:
        - {type: Pods, value: 1, periodSeconds: 60} # an empty queue does not mean that the pods are idle
