{{- /*
The steps of a restore leave revisions without nodes in the history, and `helm rollback` would stop the restored cluster. A rollback
renders no template, so only a hook that fails can refuse it. The image has no shell: the command line prints the text as an unknown verb.
*/}}
{{- if or (not .Values.replicas) (.Values.restore).file }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "millstream.fullname" . }}-no-rollback
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    spec:
      {{- include "millstream.podSpec" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "millstream.clientContainer" . | indent 10 | trim }}
          command: [/usr/bin/millstream]
          args:
            - >-
              Revision {{ .Release.Revision }} would stop all nodes, so nothing was changed. Now roll back to the revision that
              helm history shows as deployed; see docs/operations/kubernetes.md#rollbacks
{{- end }}
