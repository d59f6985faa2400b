{{- /* In a dependency with an alias, .Chart.Name is that alias. */}}
{{- define "millstream.name" -}}
{{ .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- /* At most 50 characters: names of pods and jobs are longer, and must not exceed 63. */}}
{{- define "millstream.fullname" -}}
{{- $name := include "millstream.name" . }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if contains $name .Release.Name }}
{{- .Release.Name | trunc 50 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name $name | trunc 50 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "millstream.listenHost" -}}
{{ eq (.Values.listenHost | default "") "::" | ternary "[::]" "0.0.0.0" }}
{{- end }}

{{- define "millstream.selectorLabels" -}}
app.kubernetes.io/name: {{ include "millstream.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "millstream.labels" -}}
{{ include "millstream.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- /* What follows the name of a pod in its address. */}}
{{- define "millstream.domain" -}}
{{ include "millstream.fullname" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* Empty for the default account of the namespace. */}}
{{- define "millstream.serviceAccountName" -}}
{{- if (.Values.serviceAccount).name }}
{{- .Values.serviceAccount.name }}
{{- else if (.Values.serviceAccount).create }}
{{- include "millstream.fullname" . }}
{{- end }}
{{- end }}

{{- define "millstream.secretName" -}}
{{ .Values.auth.existingSecret | default (include "millstream.fullname" .) }}
{{- end }}

{{- define "millstream.metricsSecretName" -}}
{{ (.Values.metrics).existingSecret | default (printf "%s-metrics" (include "millstream.fullname" .)) }}
{{- end }}

{{- /* The specification of the pods of nodes and jobs, without their containers. It ends with the list of volumes. */}}
{{- define "millstream.podSpec" -}}
{{ pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" | toYaml }}
automountServiceAccountToken: false
# Kubernetes would set variables such as MILLSTREAM_PORT, which look like settings.
enableServiceLinks: false
securityContext:
  {{- required "podSecurityContext is missing: set it, or upgrade with --reset-then-reuse-values" .Values.podSecurityContext | toYaml | nindent 2 }}
volumes:
  # The root is read-only.
  - name: tmp
    emptyDir: {}
  - name: secrets
    projected:
      defaultMode: 0440
      sources:
        - secret:
            name: {{ include "millstream.secretName" . }}
            items:
              - key: cluster-secret
                path: cluster-secret
        {{- with (.Values.archive).existingSecret }}
        - secret:
            name: {{ . }}
            items:
              - key: credentials
                path: archive-credentials
        {{- end }}
        {{- with (.Values.restore).existingSecret }}
        - secret:
            name: {{ . }}
            items:
              - key: credentials
                path: restore-credentials
        {{- end }}
        {{- with .Values.tls.existingSecret }}
        - secret:
            name: {{ . }}
        {{- end }}
{{- end }}

{{- define "millstream.container" -}}
name: millstream
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  {{- required "securityContext is missing: set it, or upgrade with --reset-then-reuse-values" .Values.securityContext | toYaml | nindent 2 }}
{{- end }}

{{- /* For `millstream`, also in the nodes' pods. A node uses the same certificate. */}}
{{- define "millstream.env" -}}
- name: MILLSTREAM_USER
  valueFrom:
    secretKeyRef:
      name: {{ include "millstream.secretName" . }}
      key: username
- name: MILLSTREAM_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ include "millstream.secretName" . }}
      key: password
{{- if .Values.tls.existingSecret }}
- name: MILLSTREAM_TLS_CA
  value: /etc/millstream/ca.crt
- name: MILLSTREAM_TLS_CERT
  value: /etc/millstream/tls.crt
- name: MILLSTREAM_TLS_KEY
  value: /etc/millstream/tls.key
{{- end }}
{{- end }}

{{- /*
The values of `redis` that differ from the defaults of a node. They are variables, because an earlier image refuses unknown flags.
*/}}
{{- define "millstream.redisEnv" -}}
{{- $redis := .Values.redis | default dict }}
{{- if ne ($redis.mode | default "standalone") "standalone" }}
- name: MILLSTREAM_RESP_MODE
  value: {{ $redis.mode }}
{{- end }}
{{- if ne ($redis.sentinelName | default "mymaster") "mymaster" }}
- name: MILLSTREAM_SENTINEL_NAME
  value: {{ quote $redis.sentinelName }}
{{- end }}
{{- if $redis.sentinelPort }}
- name: MILLSTREAM_SENTINEL_LISTEN
  value: "{{ include "millstream.listenHost" . }}:26379"
{{- end }}
{{- with $redis.sentinelAdvertise }}
- name: MILLSTREAM_SENTINEL_ADVERTISE
  value: {{ quote . }}
{{- end }}
{{- if $redis.sentinelWithoutAuth }}
- name: MILLSTREAM_SENTINEL_WITHOUT_AUTH
  value: "true"
{{- end }}
{{- with $redis.advertise }}
- name: MILLSTREAM_RESP_ADVERTISE
  value: {{ quote . }}
{{- end }}
{{- end }}

{{- /* The container of a job that runs `millstream`, without its command. It ends with the list of mounts. */}}
{{- define "millstream.clientContainer" -}}
{{ include "millstream.container" . }}
env:
  - name: MILLSTREAM_ENDPOINTS
    value: {{ if not .Values.tls.existingSecret }}http://{{ end }}{{ include "millstream.fullname" . }}.{{ .Release.Namespace }}.svc
  {{- include "millstream.env" . | nindent 2 }}
resources:
  requests: { cpu: 50m, memory: 32Mi }
  limits: { memory: 128Mi }
volumeMounts:
  - name: tmp
    mountPath: /tmp
  - name: secrets
    mountPath: /etc/millstream
    readOnly: true
{{- end }}

{{- /* Not those of the nodes: the services would send clients to the job. */}}
{{- define "millstream.backupLabels" -}}
app.kubernetes.io/name: {{ include "millstream.name" . }}-backup
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* The specification of a node's volume. */}}
{{- define "millstream.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.persistence.size }}
{{- end }}

{{- /* The flags that name the archive of the cluster. */}}
{{- define "millstream.ownArchiveArgs" -}}
{{- if (.Values.archive).url }}
- {{ printf "--archive=%s" .Values.archive.url | quote }}
{{- with .Values.archive.encryption }}
- {{ printf "--archive-encryption=%s" . | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The mounts of each container that runs `millstream-node`. An extra volume may have the archive, or take the place of /tmp. */}}
{{- define "millstream.nodeMounts" -}}
- name: data
  mountPath: /var/lib/millstream
- name: secrets
  mountPath: /etc/millstream
  readOnly: true
{{- $hasTmp := false }}
{{- range .Values.extraVolumeMounts }}
{{- $hasTmp = or $hasTmp (eq (clean .mountPath) "/tmp") }}
{{- end }}
{{- if not $hasTmp }}
- name: tmp
  mountPath: /tmp
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* The flags with which nodes and jobs reach the object store. */}}
{{- define "millstream.archiveArgs" -}}
{{- with (.Values.archive).endpoint }}
- {{ printf "--archive-endpoint=%s" . | quote }}
{{- end }}
{{- if (.Values.archive).virtualHosted }}
- --archive-virtual-hosted
{{- end }}
{{- with (.Values.archive).region }}
- {{ printf "--archive-region=%s" . | quote }}
{{- end }}
{{- if (.Values.archive).existingSecret }}
- --archive-credentials-file=/etc/millstream/archive-credentials
{{- end }}
{{- if (.Values.archive).cloudRole }}
- --archive-cloud-role
{{- end }}
{{- end }}

{{- /*
Fails unless a restore can create a new cluster: nodes with the data of the former one would ignore the restore, or continue beside
it. The argument is a list of the context and the number of the first pod whose volume must not exist.
*/}}
{{- define "millstream.requireNoCluster" -}}
{{- $top := index . 0 }}
{{- $fullname := include "millstream.fullname" $top }}
{{- if ((lookup "apps/v1" "StatefulSet" $top.Release.Namespace $fullname).spec).replicas }}
{{- fail "a restore creates a new cluster: choose another name, or stop the nodes and save their data, which may be newer than the backup; see docs/operations/kubernetes-backup.md#restore" }}
{{- end }}
{{- range $ordinal := untilStep (index . 1) 9 1 }}
{{- $claim := printf "data-%s-%d" $fullname $ordinal }}
{{- if lookup "v1" "PersistentVolumeClaim" $top.Release.Namespace $claim }}
{{- fail (printf "the volume %s exists, and may have newer data than the backup: if nodes have run on it, clear the values under restore to continue with it; otherwise see docs/operations/kubernetes-backup.md#restore" $claim) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The flags for restore.point. */}}
{{- define "millstream.restoreArgs" -}}
{{- $fullname := include "millstream.fullname" . }}
{{- $restore := .Values.restore }}
{{- $flag := printf "--restore=%s" $restore.point }}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname }}
{{- if not (or $restore.from (.Values.archive).url) }}
{{- fail "restore.point needs archive.url or restore.from" }}
{{- else if not (and $present (has $flag (index $present.spec.template.spec.containers 0).args)) }}
{{- include "millstream.requireNoCluster" (list . 0) }}
{{- end }}
- {{ quote $flag }}
{{- with $restore.from }}
{{- $keys := printf "%scredentials-file=/etc/millstream/restore-credentials" (ternary "&" "?" (contains "?" .)) }}
- {{ printf "--restore-from=%s%s" . (ternary "" $keys (empty $restore.existingSecret)) | quote }}
{{- end }}
{{- with $restore.sourceCluster }}
- {{ printf "--source-cluster=%s" . | quote }}
{{- end }}
{{- end }}

{{- /* Where the pods of the nodes may run. */}}
{{- define "millstream.placement" -}}
{{- $nodes := dict "matchLabels" (include "millstream.selectorLabels" . | fromYaml) }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if not $affinity }}
{{- $preferred := list }}
{{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
{{- $preferred = append $preferred (dict "weight" 50 "podAffinityTerm" (dict "topologyKey" . "labelSelector" $nodes)) }}
{{- end }}
{{- $affinity = dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $preferred) }}
{{- end }}
{{- if .Values.requireSeparateMachines }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $required := append (get $apart $key | default list) (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes) }}
{{- $_ := set $affinity "podAntiAffinity" (set $apart $key $required) }}
{{- end -}}
affinity:
  {{- toYaml $affinity | nindent 2 }}
{{- with .Values.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- range . }}
  - {{ ternary . (set (deepCopy .) "labelSelector" $nodes) (hasKey . "labelSelector") | toYaml | indent 4 | trim }}
  {{- end }}
{{- end }}
{{- end }}
