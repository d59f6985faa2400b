{{- $fullname := include "millstream.fullname" . }}
{{- $domain := include "millstream.domain" . }}
{{- $host := include "millstream.listenHost" . }}
{{- $members := list }}
{{- range $ordinal := until (int .Values.initialReplicas) }}
{{- $members = append $members (printf "%d=%s-%d.%s:7421" (add1 $ordinal) $fullname $ordinal $domain) }}
{{- end }}
{{- $initialMembers := printf "--initial-members=%s" (join "," $members) }}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname }}
{{- if and $present (not (has $initialMembers (index $present.spec.template.spec.containers 0).args)) }}
{{- fail "initialReplicas must keep its value; replicas changes the number of nodes" }}
{{- else if and .Release.IsInstall .Values.replicas (lt (int .Values.replicas) (int .Values.initialReplicas)) }}
{{- fail "replicas is less than initialReplicas: set both" }}
{{- end }}
{{- /* The volumes are named after the StatefulSet. Charts before 0.7.0 lack the annotation, but have only one name. */}}
{{- if and .Release.IsUpgrade (not $present) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $source := dig "metadata" "annotations" "millstream/templates" (get $labels "app.kubernetes.io/name") . }}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (has $source (list $.Template.BasePath $.Chart.Name)) }}
{{- fail (printf "the nodes must keep the name %s, or they would start with empty volumes: correct nameOverride and fullnameOverride" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $restore := .Values.restore | default dict }}
{{- if and $restore.point (or $restore.file $restore.extraArgs $restore.withoutUsers) }}
{{- fail "restore.point excludes restore.file, restore.extraArgs and restore.withoutUsers" }}
{{- end }}
{{- if not $restore.file }}
{{- with lookup "batch/v1" "Job" .Release.Namespace (printf "%s-restore" $fullname) }}
{{- if and $.Values.replicas (not (.status).succeeded) }}
{{- fail (printf "the job %s has not succeeded, so the nodes could form an empty cluster: wait for it, or see docs/operations/kubernetes-backup.md#a-failed-job; delete no volume" .metadata.name) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    millstream/templates: {{ .Template.BasePath }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $fullname }}-nodes
  # A node is ready only when a majority runs.
  podManagementPolicy: Parallel
  # Kubernetes cannot know whether a volume has the last copy. A node does: see MILLSTREAM_REJOIN.
  persistentVolumeClaimRetentionPolicy:
    whenScaled: Retain
    whenDeleted: Retain
  selector:
    matchLabels:
      {{- include "millstream.selectorLabels" . | nindent 6 }}
  template:
    # Everything below is the same for each number of replicas, since a change restarts all nodes.
    metadata:
      labels:
        {{- include "millstream.selectorLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        {{- /* Otherwise the emptyDir would keep the autoscaler from removing a machine. */}}
        {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "tmp" }}
        {{- merge (.Values.podAnnotations | default dict | deepCopy) $evictable | toYaml | nindent 8 }}
    spec:
      {{- with include "millstream.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "millstream.podSpec" . | nindent 6 }}
        - name: metrics-token
          secret:
            secretName: {{ include "millstream.metricsSecretName" . }}
            defaultMode: 0440
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      # A leader transfers its leadership first, and a node gives up its orderly stop after about a minute.
      terminationGracePeriodSeconds: 90
      {{- include "millstream.placement" . | nindent 6 }}
      containers:
        - {{ include "millstream.container" . | indent 10 | trim }}
          args:
            - --node-id=auto
            - --data-dir=/var/lib/millstream
            - --listen={{ $host }}:7420
            - --peer-listen={{ $host }}:7421
            - --resp-listen={{ $host }}:7379
            - --http-listen={{ $host }}:7480
            - --advertise=$(POD_NAME).{{ $domain }}:7420
            - --peer-advertise=$(POD_NAME).{{ $domain }}:7421
            - {{ $initialMembers }}
            - --cluster-secret-file=/etc/millstream/cluster-secret
            {{- if (.Values.archive).url }}
            {{- include "millstream.ownArchiveArgs" . | trim | nindent 12 }}
            - {{ printf "--archive-window=%s" (.Values.archive.window | default "7d") | quote }}
            {{- end }}
            {{- if or (.Values.archive).url $restore.point }}
            {{- include "millstream.archiveArgs" . | trim | nindent 12 }}
            {{- end }}
            {{- if $restore.point }}
            {{- include "millstream.restoreArgs" . | trim | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MILLSTREAM_ENDPOINTS
              # With http://, the command line sends the password without TLS.
              value: {{ if not .Values.tls.existingSecret }}http://{{ end }}$(POD_NAME).{{ $domain }}
            {{- include "millstream.env" . | nindent 12 }}
            - name: MILLSTREAM_ADMIN
              value: $(MILLSTREAM_USER):$(MILLSTREAM_PASSWORD)
            # After scaling down and up, the pod has the volume of a removed member. An earlier image would refuse a flag.
            - name: MILLSTREAM_REJOIN
              value: "true"
            - name: MILLSTREAM_METRICS_TOKEN_FILE
              value: /etc/millstream-metrics/token
            {{- if .Values.manualUpgrade }}
            - name: MILLSTREAM_MANUAL_UPGRADE
              value: "true"
            {{- end }}
            {{- if .Values.httpApi }}
            - name: MILLSTREAM_HTTP_API
              value: "true"
            {{- end }}
            {{- if (.Values.console).enabled }}
            - name: MILLSTREAM_CONSOLE_LISTEN
              value: "{{ $host }}:7424"
            - name: MILLSTREAM_CONSOLE_HOST
              value: {{ prepend (.Values.console.hosts | default list) (printf "%s-console.%s.svc" $fullname .Release.Namespace) | join "," | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- with include "millstream.redisEnv" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          ports:
            - name: grpc
              containerPort: 7420
            - name: peers
              containerPort: 7421
            - name: redis
              containerPort: 7379
            {{- if (.Values.redis).sentinelPort }}
            - name: sentinel
              containerPort: 26379
            {{- end }}
            - name: http
              containerPort: 7480
            {{- if (.Values.console).enabled }}
            - name: console
              containerPort: 7424
            {{- end }}
          # Up to 15 minutes: a node first reads its log, or fetches its state from another one. A restore may take a day.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 3
            failureThreshold: {{ if $restore.point }}28800{{ else }}300{{ end }}
          # Succeeds without a majority: a restart would not help.
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            timeoutSeconds: 5
            failureThreshold: 6
          # This paces a rollout: before 1.34, Kubernetes ignores minReadySeconds if the policy is Parallel.
          readinessProbe:
            httpGet:
              # With the query, a restarted node also waits for slow disks. An earlier image ignores it.
              path: /readyz?rollout
              port: http
            initialDelaySeconds: {{ dig "readinessDelaySeconds" 10 .Values.AsMap }}
            # A node that is cut off sends its clients away, and the Service must not lead them back.
            periodSeconds: 1
            failureThreshold: 3
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- include "millstream.nodeMounts" . | nindent 12 }}
            - name: metrics-token
              mountPath: /etc/millstream-metrics
              readOnly: true
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "millstream.claimSpec" . | nindent 8 }}
{{- end }}
