{{- /* Creates the volume of the first node and restores a backup into it. The other nodes start empty and join that one. */}}
{{- if (.Values.restore).file }}
{{- $fullname := include "millstream.fullname" . }}
{{- $isArchive := hasPrefix "s3://" .Values.restore.file }}
{{- /* A release that restores already has the first volume. */}}
{{- $isFirst := or .Release.IsInstall (not (empty (lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname))) }}
{{- include "millstream.requireNoCluster" (list . (ternary 0 1 $isFirst)) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $fullname }}-0
  labels:
    {{- include "millstream.selectorLabels" . | nindent 4 }}
  # The StatefulSet takes it over when restore.file is no longer set.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  {{- include "millstream.claimSpec" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $fullname }}-restore
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    spec:
      {{- with include "millstream.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "millstream.podSpec" . | nindent 6 }}
        - name: data
          persistentVolumeClaim:
            claimName: data-{{ $fullname }}-0
        {{- if not $isArchive }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ required "restore.file needs backup.existingClaim, the volume with that file" (.Values.backup).existingClaim }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      restartPolicy: Never
      containers:
        - {{ include "millstream.container" . | indent 10 | trim }}
          args:
            - restore
            {{- if $isArchive }}
            - {{ .Values.restore.file | quote }}
            {{- include "millstream.archiveArgs" . | trim | nindent 12 }}
            {{- else }}
            - {{ printf "/backups/%s" .Values.restore.file | quote }}
            {{- /* The offloaded entries of the backup may not fit on the volume. */}}
            {{- if (.Values.archive).url }}
            {{- include "millstream.ownArchiveArgs" . | trim | nindent 12 }}
            {{- include "millstream.archiveArgs" . | trim | nindent 12 }}
            {{- end }}
            {{- end }}
            {{- range .Values.restore.extraArgs }}
            - {{ . | quote }}
            {{- end }}
            - --data-dir=/var/lib/millstream
            - --node-id=1
            - --peer-advertise={{ $fullname }}-0.{{ include "millstream.domain" . }}:7421
            {{- if .Values.restore.withoutUsers }}
            - --without-users
            {{- end }}
          {{- /* MILLSTREAM_ENGINE and MILLSTREAM_ARCHIVE, if they are set. */}}
          env:
            {{- toYaml .Values.extraEnv | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- include "millstream.nodeMounts" . | nindent 12 }}
            {{- if not $isArchive }}
            - name: backups
              mountPath: /backups
              readOnly: true
            {{- end }}
{{- end }}
