{{- if and (.Values.backup).existingClaim (not (.Values.restore).file) }}
{{- $prefix := include "millstream.fullname" . }}
{{- /* The name of a CronJob has at most 52 characters. */}}
{{- if gt (len $prefix) 34 }}
{{- $prefix = printf "%s-%s" (trunc 27 $prefix) (sha256sum $prefix | trunc 6) }}
{{- end }}
{{- if not .Values.backup.schedules }}
{{- fail "backup.schedules is empty: set it, or upgrade with --reset-then-reuse-values to get its default" }}
{{- end }}
{{- range .Values.backup.schedules }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $prefix }}-backup-{{ .name }}
  labels:
    {{- include "millstream.labels" $ | nindent 4 }}
spec:
  schedule: {{ .schedule | quote }}
  concurrencyPolicy: Forbid
  {{- if not $.Values.replicas }}
  suspend: true
  {{- end }}
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs would prevent all later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels:
            {{- include "millstream.backupLabels" $ | nindent 12 }}
        spec:
          {{- include "millstream.podSpec" $ | nindent 10 }}
            - name: backups
              persistentVolumeClaim:
                claimName: {{ $.Values.backup.existingClaim }}
          restartPolicy: Never
          containers:
            - {{ include "millstream.clientContainer" $ | indent 14 | trim }}
                - name: backups
                  mountPath: /backups
              command: [/usr/bin/millstream, backup, --force{{ if $.Values.backup.withoutOffloaded }}, --without-offloaded{{ end }}]
              args: [/backups/{{ .name }}.backup]
{{- end }}
{{- end }}
