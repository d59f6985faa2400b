{{- /*
Makes a backup from the volume of a stopped node, and verifies it. The temporary copies go to the volume for backups, because the
disk of a machine may be too small for them.
*/}}
{{- if (.Values.backup).fromClaim }}
{{- if or .Values.replicas (.Values.restore).file }}
{{- fail "backup.fromClaim needs replicas=0 and excludes restore.file: a running node locks its volume" }}
{{- end }}
{{- $file := printf "/backups/%s" (.Values.backup.toFile | default "last.backup") }}
{{- $verify := list "archive" "verify" $file "--scratch=/backups" }}
{{- $backup := list "backup" $file "--data-dir=/var/lib/millstream" "--scratch=/backups" }}
{{- /* The offloaded entries are only in the archive. */}}
{{- if (.Values.archive).url }}
{{- $flags := print (include "millstream.ownArchiveArgs" .) (include "millstream.archiveArgs" .) }}
{{- $backup = concat $backup (fromYamlArray $flags) }}
{{- end }}
{{- $containers := dict "initContainers" $backup "containers" $verify }}
{{- /* Such a file cannot be verified without the archive. The restore still checks all its checksums. */}}
{{- if .Values.backup.withoutOffloaded }}
{{- $containers = dict "containers" (append $backup "--without-offloaded") }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  # A job cannot be changed, so each attempt gets another one.
  name: {{ include "millstream.fullname" . }}-backup-{{ .Release.Revision }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "millstream.name" . }}-from-claim
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      {{- with include "millstream.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "millstream.podSpec" . | nindent 6 }}
        - name: data
          persistentVolumeClaim:
            claimName: {{ .Values.backup.fromClaim }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ required "backup.fromClaim needs backup.existingClaim, the volume for the file" .Values.backup.existingClaim }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      restartPolicy: Never
      {{- range $kind, $args := $containers }}
      {{ $kind }}:
        - {{ set (include "millstream.container" $ | fromYaml) "name" (first $args) | toYaml | indent 10 | trim }}
          args: {{ toJson $args }}
          {{- /* The verification must not rely on the archive. */}}
          {{- if eq (first $args) "backup" }}
          env:
            {{- toYaml $.Values.extraEnv | nindent 12 }}
          {{- end }}
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            {{- include "millstream.nodeMounts" $ | nindent 12 }}
            - name: backups
              mountPath: /backups
      {{- end }}
{{- end }}
