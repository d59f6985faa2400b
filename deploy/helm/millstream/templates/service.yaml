apiVersion: v1
kind: Service
metadata:
  name: {{ include "millstream.fullname" . }}
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "millstream.selectorLabels" . | nindent 4 }}
  ports:
    - name: grpc
      port: 7420
      targetPort: grpc
    - name: redis
      port: 7379
      targetPort: redis
    {{- if (.Values.redis).sentinelPort }}
    - name: sentinel
      port: 26379
      targetPort: sentinel
    {{- end }}
---
# Gives each pod a name of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "millstream.fullname" . }}-nodes
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes are ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "millstream.selectorLabels" . | nindent 4 }}
  ports:
    - name: grpc
      port: 7420
    - name: peers
      port: 7421
    - name: redis
      port: 7379
    {{- if (.Values.redis).sentinelPort }}
    - name: sentinel
      port: 26379
    {{- end }}
{{- if (.Values.console).enabled }}
---
# Separate from the Service for clients, whose type may make it public, and whose connections should not stick to a node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "millstream.fullname" . }}-console
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
spec:
  # Each node keeps its own login sessions.
  sessionAffinity: ClientIP
  selector:
    {{- include "millstream.selectorLabels" . | nindent 4 }}
  ports:
    - name: console
      port: 7424
      targetPort: console
      appProtocol: {{ if .Values.tls.existingSecret }}https{{ else }}http{{ end }}
{{- end }}
