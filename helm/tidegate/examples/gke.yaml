# GKE, with Workload Identity.
#
#   helm install tidegate helm/tidegate -f one-region.yaml -f gke.yaml -f mesh-vertex.yaml
#   helm install tidegate helm/tidegate -f regions.yaml -f gke.yaml --set region=eu
#
# The edges get an internal load balancer. Changing that later replaces it, and its address.
gatewayController: gke
edge:
  # For Vertex AI. The Google service account needs `roles/aiplatform.user`, and the edges' ServiceAccount `roles/iam.workloadIdentityUser` on it.
  serviceAccountAnnotations: { iam.gke.io/gcp-service-account: tidegate@my-project.iam.gserviceaccount.com }
  tls: { tls12: true } # for health checks
  # Google's global load balancers. Behind a regional Gateway, list its proxy-only subnet and its address instead.
  config: { trusted_proxies: [35.191.0.0/16, 130.211.0.0/22] }
  preStopSeconds: 40
  minReadySeconds: 150
  service:
    type: LoadBalancer # ClusterIP behind a Gateway
    annotations:
      networking.gke.io/load-balancer-type: Internal
      networking.gke.io/internal-load-balancer-allow-global-access: "true"
control:
  config: { trusted_proxies: [35.191.0.0/16, 130.211.0.0/22] }
  zoneSpread: hard # only for a first install
networkPolicy:
  enabled: true
  # The metadata server, without and with Dataplane V2.
  edgeEgress:
    - { to: [{ ipBlock: { cidr: 169.254.169.252/32 } }], ports: [{ port: 988 }] }
    - { to: [{ ipBlock: { cidr: 169.254.169.254/32 } }], ports: [{ port: 80 }] }
