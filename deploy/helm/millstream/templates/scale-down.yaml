{{- /*
Removes the members whose pods will disappear, before the StatefulSet shrinks. With 0 replicas, all nodes stop and remain members.

An upgrade runs this job only then: a cluster that does not serve must not prevent an upgrade that repairs it. A rollback runs the
job of the old revision, which cannot know the present number of pods, so there it always runs. It removes nothing if all pods remain.
*/}}
{{- $fullname := include "millstream.fullname" . }}
{{- $domain := include "millstream.domain" . }}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname }}
{{- if and .Values.replicas (not (.Values.restore).file) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $fullname }}-scale-down
  labels:
    {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ if and $present (lt (int .Values.replicas) (int $present.spec.replicas)) }}pre-upgrade,{{ end }}pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Less than Helm's timeout: the job must not remove members after Helm has given up.
  activeDeadlineSeconds: 240
  template:
    spec:
      {{- include "millstream.podSpec" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "millstream.clientContainer" . | indent 10 | trim }}
          command: [/usr/bin/millstream, cluster, keep, --yes]
          args:
            {{- range $ordinal := until (int .Values.replicas) }}
            - {{ $fullname }}-{{ $ordinal }}.{{ $domain }}:7421
            {{- end }}
{{- end }}
