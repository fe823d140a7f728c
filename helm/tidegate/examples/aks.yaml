# Azure OpenAI and Claude on Foundry from AKS with Entra workload identity. The managed identity needs the role `Cognitive Services User` on the resource,
# and a federated credential for the edges' ServiceAccount.
#
#   helm install tidegate helm/tidegate -f one-region.yaml -f aks.yaml
region: eu
edge:
  serviceAccountAnnotations: { azure.workload.identity/client-id: 00000000-0000-0000-0000-000000000000 }
  podLabels: { azure.workload.identity/use: "true" }
mesh:
  catalog: shipped
  providers:
    azure:
      resource: my-resource
      identity: { type: azure-workload }
      deployments:
        sol-reserved: { model: openai/gpt-6.1-sol, data_zone: eu, provisioned: true }
        sol: { model: openai/gpt-6.1-sol, data_zone: eu }
    azure-foundry:
      resource: my-resource
      identity: { type: azure-workload }
      deployments:
        claude-sonnet-5-5: { model: anthropic/claude-sonnet-5.5 }
