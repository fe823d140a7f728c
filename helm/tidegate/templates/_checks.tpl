{{/* What cannot work is refused here, with a sentence that says what to set. Rendered first, by templates/checks.yaml. */}}

{{- define "tidegate.checks" -}}
{{- $control := .Values.control -}}
{{- $voters := $control.cluster.voters -}}
{{- $founder := default .Values.region $control.cluster.founder -}}
{{- $replicas := int (include "tidegate.control.replicas" .) -}}
{{- $peers := include "tidegate.control.peers" . | fromYaml -}}
{{- if not .Values.region -}}
{{- fail "region is empty: name the region of this release, such as `--set region=eu`" -}}
{{- end -}}
{{- if and (not .Values.edge.enabled) (not $control.enabled) -}}
{{- fail "edge.enabled and control.enabled are both false: nothing would run" -}}
{{- end -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- fail "enabled is false, but the chart is rendered: give the dependency a `condition` that names this value" -}}
{{- end -}}
{{- if and $control.cluster.join (not $peers) -}}
{{- fail "control.cluster.join: the mesh's control nodes are unknown; use the values that `tidegate kubernetes invite` writes" -}}
{{- end -}}
{{- if and $control.enabled (or $control.cluster.join (gt (len $voters) 1)) $peers (not (include "tidegate.control.isReachable" .)) -}}
{{- fail "control.cluster.advertise is empty: other regions cannot reach pods by their names within Kubernetes; set a host name such as `$(POD_NAME).$(REGION).mesh.example.org`" -}}
{{- end -}}
{{- with and (eq .Values.identity.source "generated") (lookup "v1" "Secret" (include "tidegate.namespace" .) (include "tidegate.authoritySecret" .)) -}}
  {{- /* In a certificate, a URI follows its length. */ -}}
  {{- $uri := printf "spiffe://%s" $.Values.identity.trustDomain -}}
  {{- $certificate := dig "data" "ca.crt" "" . | b64dec | nospace | regexFind "[A-Za-z0-9+/=]{200,}" | b64dec -}}
  {{- if not (contains (printf "%c%s" (len $uri) $uri) $certificate) -}}
  {{- fail (printf "identity.trustDomain is %s, but the CA in the Secret %s has another one, and a mesh cannot change it: set the earlier value" $.Values.identity.trustDomain .metadata.name) -}}
  {{- end -}}
{{- end -}}
{{- $sum := 0 -}}
{{- $most := 0 -}}
{{- $largest := "" -}}
{{- range $region, $count := $voters -}}
  {{- $sum = add $sum (int $count) -}}
  {{- if gt (int $count) $most -}}{{- $most = int $count -}}{{- $largest = $region -}}{{- end -}}
{{- end -}}
{{- if $voters -}}
  {{- if eq (mod $sum 2) 0 -}}
  {{- fail (printf "control.cluster.voters has %d voters: an even number tolerates no more failures than one voter fewer; make it odd" $sum) -}}
  {{- end -}}
  {{- if and (ge (len $voters) 3) (gt (mul $most 2) $sum) -}}
  {{- fail (printf "control.cluster.voters gives %s %d of %d voters: losing that region would stop all writes; give no region more than %d" $largest $most $sum (div $sum 2)) -}}
  {{- end -}}
  {{- if and (eq .Values.region "local") (not (hasKey $voters "local")) -}}
  {{- fail "region is still `local`, and control.cluster.voters names others: name the region of this release, such as `--set region=eu`" -}}
  {{- end -}}
  {{- if not (hasKey $voters $founder) -}}
  {{- fail (printf "control.cluster.voters has none in %s, which bootstraps the cluster: give it some, or set control.cluster.founder to a region that votes" $founder) -}}
  {{- end -}}
  {{- if and $control.enabled (hasKey $voters .Values.region) (ne $replicas (int (get $voters .Values.region))) -}}
  {{- fail (printf "control.replicas is %d and control.cluster.voters.%s is %d: leave control.replicas out" $replicas .Values.region (int (get $voters .Values.region))) -}}
  {{- end -}}
  {{- range $region, $count := $voters -}}
    {{- if and (ne $region $.Values.region) (not (dig $region "raft" list $peers)) -}}
    {{- fail (printf "the addresses of the control nodes of %s are unknown: set control.cluster.advertise to a host name with $(REGION) in it, or name them in control.cluster.peers.%s.raft as `host:port`" $region $region) -}}
    {{- end -}}
  {{- end -}}
{{- else if and $control.enabled (eq (mod $replicas 2) 0) (not $control.cluster.advertise) (not $control.cluster.join) -}}
{{- fail (printf "control.replicas is %d: an even number of voters tolerates no more failures than one voter fewer; set 1, 3 or 5" $replicas) -}}
{{- end -}}
{{- if and $control.enabled $control.ephemeral (gt $replicas 1) -}}
{{- fail "control.ephemeral with several control nodes: a voter that forgets its votes breaks the cluster; set control.replicas to 1, or control.ephemeral to false" -}}
{{- end -}}
{{- if and (not $control.enabled) (not $peers) (not .Values.edge.config.endpoints) (not .Values.edge.config.catalog) -}}
{{- fail "control.enabled is false, and edges have nothing to follow: name control nodes of other regions in control.cluster.peers, or configure providers, models and endpoints in edge.config" -}}
{{- end -}}
{{- if and (or .Values.mesh .Values.keys .Values.demo.enabled) (not (include "tidegate.isFounder" .)) -}}
{{- fail (printf "mesh, keys and demo belong in the release of region %s; this release is for %s" $founder .Values.region) -}}
{{- end -}}
{{- if and (or .Values.mesh .Values.keys .Values.demo.enabled) (not $control.enabled) -}}
{{- fail "mesh, keys and demo need control.enabled: without control nodes, configure providers and keys in edge.config" -}}
{{- end -}}
{{- /* `--reuse-values` brings no defaults of a newer chart. */ -}}
{{- $teamKeys := default dict .Values.teamKeys -}}
{{- if and $teamKeys.enabled (not $control.enabled) -}}
{{- fail "teamKeys.enabled needs control.enabled: enable it in a region with control nodes" -}}
{{- end -}}
{{- if and $teamKeys.namespaces (not $teamKeys.enabled) -}}
{{- fail "teamKeys.namespaces has no effect: set teamKeys.enabled" -}}
{{- end -}}
{{- if hasKey (default dict $teamKeys.namespaces) (include "tidegate.namespace" .) -}}
{{- fail "teamKeys.namespaces has the namespace of the release, whose Secrets include the mesh's CA: declare its API keys in `keys`" -}}
{{- end -}}
{{- if and .Values.monitoring.teamsTokenSecretName (not $control.enabled) $peers -}}
{{- fail "monitoring.teamsTokenSecretName: edges of a mesh do not know what teams have spent; set it in a region with control nodes" -}}
{{- end -}}
{{- if and (eq .Values.identity.source "cert-manager") (not .Values.identity.issuerRef.name) -}}
{{- fail "identity.source is cert-manager: name an issuer in identity.issuerRef, such as {kind: ClusterIssuer, name: mesh}" -}}
{{- end -}}
{{- if and (eq .Values.edge.tls.source "cert-manager") (not .Values.edge.tls.issuerRef.name) -}}
{{- fail "edge.tls.source is cert-manager: name an issuer in edge.tls.issuerRef" -}}
{{- end -}}
{{- if and (eq .Values.edge.tls.source "secret") (not .Values.edge.tls.secretName) -}}
{{- fail "edge.tls.source is secret: name it in edge.tls.secretName" -}}
{{- end -}}
{{- if and (eq .Values.edge.tls.source "none") (eq (int (include "tidegate.edge.httpPort" .)) 0) -}}
{{- fail "edge.tls.source is none and edge.service.httpPort is 0: clients could not connect" -}}
{{- end -}}
{{- if and (eq .Values.edge.service.ipFamilyPolicy "RequireDualStack") (eq .Values.listen "0.0.0.0") -}}
{{- fail "edge.service.ipFamilyPolicy is RequireDualStack, and pods listen on IPv4 only: set listen to `[::]`" -}}
{{- end -}}
{{- if and $control.backup.enabled $control.backup.claimName $control.backup.url -}}
{{- fail "control.backup: name either a bucket in control.backup.url or a PersistentVolumeClaim in control.backup.claimName, not both" -}}
{{- end -}}
{{- if and $control.backup.url (not (hasPrefix "s3://" $control.backup.url)) -}}
{{- fail "control.backup.url: write it as s3://BUCKET/PREFIX, with AWS_ENDPOINT_URL in control.backup.pod.extraEnv for a store other than Amazon's" -}}
{{- end -}}
{{- if and (ne .Values.edge.gateway.route "none") (not .Values.edge.gateway.parentRefs) -}}
{{- fail "edge.gateway.route: name the gateway in edge.gateway.parentRefs" -}}
{{- end -}}
{{- if and (eq .Values.edge.gateway.route "HTTPRoute") (eq (int (include "tidegate.edge.httpPort" .)) 0) -}}
{{- fail "edge.gateway.route is HTTPRoute, which terminates TLS at the gateway, and edge.service.httpPort is 0: set a port, or use TLSRoute" -}}
{{- end -}}
{{- if and (eq .Values.edge.gateway.route "TLSRoute") (eq .Values.edge.tls.source "none") -}}
{{- fail "edge.gateway.route is TLSRoute, which leaves TLS to the edges, and edge.tls.source is none: choose a source, or use HTTPRoute" -}}
{{- end -}}
{{- $console := .Values.console -}}
{{- $published := or $console.ingress.enabled $console.httpRoute.enabled -}}
{{- if and $console.enabled (not $control.enabled) -}}
{{- fail "console.enabled needs control.enabled: enable the console in a region with control nodes, or use edge.config.console for standalone edges" -}}
{{- end -}}
{{- if and (or $published $console.config) (not (include "tidegate.console.enabled" .)) -}}
{{- fail "console.ingress, console.httpRoute and console.config have no effect: set console.enabled" -}}
{{- end -}}
{{- if and (not (hasPrefix "https://" $console.url)) (or $published (not (regexMatch "^http://(localhost|127[.]0[.]0[.]1)([:/]|$)" $console.url))) -}}
{{- fail (printf "console.url is %s: set the https address that browsers open, such as https://llm.example.org/console" $console.url) -}}
{{- end -}}
{{- if and $console.httpRoute.enabled (not $console.httpRoute.parentRefs) -}}
{{- fail "console.httpRoute: name the gateway in console.httpRoute.parentRefs" -}}
{{- end -}}
{{- if and (include "tidegate.console.generatesKey" .) (ne .Values.identity.source "generated") -}}
{{- fail "the console needs a session key: run `kubectl create secret generic console --from-literal=session-key=$(openssl rand -hex 32)`, and set console.sessionSecretName=console" -}}
{{- end -}}
{{- if and (or .Values.redis.secretName .Values.redis.tlsSecretName) (not .Values.redis.external) -}}
{{- fail "redis.secretName and redis.tlsSecretName are for your own Redis: say where it is in redis.external" -}}
{{- end -}}
{{- if and (or .Values.storage.bundled .Values.storage.external) (not .Values.storage.secretName) -}}
{{- fail "responses are stored encrypted: run `kubectl create secret generic storage --from-literal=secret=$(openssl rand -hex 32)`, and set storage.secretName=storage" -}}
{{- end -}}
{{- if and (ne .Values.edge.autoscaling.kind "none") (gt (int .Values.edge.autoscaling.min) (int .Values.edge.autoscaling.max)) -}}
{{- fail (printf "edge.autoscaling.min is %d and edge.autoscaling.max is %d: no number of edges is allowed" (int .Values.edge.autoscaling.min) (int .Values.edge.autoscaling.max)) -}}
{{- end -}}
{{- end -}}
