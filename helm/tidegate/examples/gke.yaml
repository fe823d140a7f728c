# Vertex AI from GKE with Workload Identity. The Google service account needs `roles/aiplatform.user`, and the edges' ServiceAccount needs
# `roles/iam.workloadIdentityUser` on it.
#
#   helm install tidegate helm/tidegate -f one-region.yaml -f gke.yaml
region: eu
edge:
  serviceAccountAnnotations: { iam.gke.io/gcp-service-account: tidegate@my-project.iam.gserviceaccount.com }
networkPolicy:
  enabled: true
  # The metadata server, without and with Dataplane V2.
  edgeEgress:
    - { to: [{ ipBlock: { cidr: 169.254.169.252/32 } }], ports: [{ port: 988 }] }
    - { to: [{ ipBlock: { cidr: 169.254.169.254/32 } }], ports: [{ port: 80 }] }
mesh:
  catalog: shipped
  providers:
    google-vertex: { project: my-project, region: eu, identity: { type: google-metadata } }
