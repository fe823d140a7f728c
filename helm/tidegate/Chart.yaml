apiVersion: v2
name: tidegate
description: One API and one key in front of many LLM providers, with health agreed across regions and limits that hold across edges
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.30.0-0"
keywords: [llm, gateway, router, openai, anthropic, gemini]
annotations:
  artifacthub.io/category: ai-machine-learning
  artifacthub.io/license: Apache-2.0
  artifacthub.io/prerelease: "true"
