{{- /* Apart from the administrator's password, so that a scraper can get this Secret. */}}
{{- if not (.Values.metrics).existingSecret }}
{{- $name := include "millstream.metricsSecretName" . }}
{{- $present := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    # Scrapers have copies, and pods still mount it during a rollback to a chart without it.
    helm.sh/resource-policy: keep
data:
  token: {{ $present.token | default (randAlphaNum 32 | b64enc) }}
{{- end }}
