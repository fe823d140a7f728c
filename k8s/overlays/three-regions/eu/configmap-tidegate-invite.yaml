apiVersion: v1
kind: ConfigMap
metadata:
  name: tidegate-invite
  namespace: tidegate
  labels:
    app.kubernetes.io/component: tidegate-invite
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
data:
  invitation.json: "{\n  \"region\": \"eu\",\n  \"secrets\": {\n    \"tidegate-sealing\": [\n      \"kek\",\n      \"kek.pub\"\n    ]\n  },\n  \"values\": {\n   \
    \ \"control\": {\n      \"cluster\": {\n        \"founder\": \"eu\",\n        \"id\": \"mesh\",\n        \"join\": true,\n        \"peers\": {\n          \"ap\"\
    : {\n            \"raft\": [\n              \"tidegate-control-0.ap.mesh.example.org:7201\"\n            ],\n            \"sync\": [\n              \"https://tidegate-control-0.ap.mesh.example.org:7202\"\
    \n            ]\n          },\n          \"eu\": {\n            \"raft\": [\n              \"tidegate-control-0.eu.mesh.example.org:7201\",\n              \"\
    tidegate-control-1.eu.mesh.example.org:7201\"\n            ],\n            \"sync\": [\n              \"https://tidegate-control-0.eu.mesh.example.org:7202\"\
    ,\n              \"https://tidegate-control-1.eu.mesh.example.org:7202\"\n            ]\n          },\n          \"us\": {\n            \"raft\": [\n        \
    \      \"tidegate-control-0.us.mesh.example.org:7201\",\n              \"tidegate-control-1.us.mesh.example.org:7201\"\n            ],\n            \"sync\":\
    \ [\n              \"https://tidegate-control-0.us.mesh.example.org:7202\",\n              \"https://tidegate-control-1.us.mesh.example.org:7202\"\n         \
    \   ]\n          }\n        }\n      }\n    },\n    \"identity\": {\n      \"sealingSecretName\": \"tidegate-sealing\",\n      \"source\": \"cert-manager\",\n\
    \      \"trustDomain\": \"mesh.example.org\"\n    }\n  }\n}\n"
