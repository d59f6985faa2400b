{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "millstream.serviceAccountName" . | quote }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
# A node does not call Kubernetes. The cloud mounts a token of its own for the role.
automountServiceAccountToken: false
{{- else if (.Values.serviceAccount).annotations }}
{{- fail "serviceAccount.annotations needs serviceAccount.create; annotate an existing account yourself" }}
{{- end }}
