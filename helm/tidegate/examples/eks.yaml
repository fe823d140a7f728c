# Amazon Bedrock from EKS, without a stored key. The role needs `bedrock:InvokeModel` and `bedrock:InvokeModelWithResponseStream`, and must trust the
# edges' ServiceAccount. For EKS Pod Identity, drop the annotation and use `aws-pod-identity`.
#
#   helm install tidegate helm/tidegate -f one-region.yaml -f eks.yaml
region: eu
edge:
  serviceAccountAnnotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/tidegate" }
networkPolicy:
  enabled: true
  # The Pod Identity agent.
  edgeEgress: [{ to: [{ ipBlock: { cidr: 169.254.170.23/32 } }], ports: [{ port: 80 }] }]
mesh:
  catalog: shipped
  providers:
    amazon-bedrock: { region: eu-central-1, identity: { type: aws-web-identity } }
