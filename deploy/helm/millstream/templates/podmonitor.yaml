{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "millstream.fullname" . }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # Distinguishes clusters in one namespace.
  podTargetLabels: [app.kubernetes.io/instance]
  selector:
    matchLabels:
      {{- include "millstream.selectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      authorization:
        credentials:
          name: {{ include "millstream.metricsSecretName" . }}
          key: token
      relabelings:
        # The job that alerts.yaml expects.
        - { action: replace, targetLabel: job, replacement: millstream }
        {{- if ne (include "millstream.name" .) "millstream" }}
        # With aliases, one release can have several clusters.
        - { action: replace, targetLabel: app_kubernetes_io_instance, replacement: {{ include "millstream.fullname" . | quote }} }
        {{- end }}
{{- end }}
