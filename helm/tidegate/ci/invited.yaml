# A region that joins a running mesh on OpenShift, with backups in a bucket.
region: us
openshift: true
control:
  replicas: 2
  cluster:
    founder: eu
    join: true
    advertise: "$(POD_NAME).$(REGION).example.org"
    peers: { eu: { raft: ["control-0.eu.example.org:7201"], sync: ["https://control-0.eu.example.org:7202"] } }
  backup: { enabled: true, url: s3://backups/tidegate, pod: { extraEnv: [{ name: AWS_REGION, value: us-east-2 }] } }
identity: { authoritySecretName: first-authority, sealingSecretName: first-sealing }
networkPolicy: { enabled: true }
