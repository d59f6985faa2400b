{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "millstream.fullname" . }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "millstream.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7421 }]
      from:
        - podSelector:
            matchLabels:
              {{- include "millstream.selectorLabels" . | nindent 14 }}
    - ports: [{ port: 7420 }, { port: 7379 }{{ if (.Values.redis).sentinelPort }}, { port: 26379 }{{ end }}]
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector:
            matchLabels:
              {{- include "millstream.selectorLabels" $ | nindent 14 }}
        - podSelector:
            matchLabels:
              {{- include "millstream.backupLabels" $ | nindent 14 }}
        # Kubernetes sets this label, so the job of an earlier revision has it, too.
        - podSelector:
            matchLabels:
              job-name: {{ include "millstream.fullname" $ }}-scale-down
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- if and (.Values.console).enabled .Values.networkPolicy.console }}
    - ports: [{ port: 7424 }]
      from:
        {{- toYaml .Values.networkPolicy.console | nindent 8 }}
    {{- end }}
    {{- /* Probes need no rule: no policy applies to the machine of a pod. */}}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{ port: 7480 }]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
