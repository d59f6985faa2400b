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
