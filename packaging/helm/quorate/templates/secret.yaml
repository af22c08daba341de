{{- if and (eq .Values.access "closed") (not .Values.existingSecret) }}
{{- $name := printf "%s-cluster" .Release.Name }}
{{- $present := lookup "v1" "Secret" .Release.Namespace $name }}
# Needed only to form the cluster. It never changes, so that an upgrade does not restart pods.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  secret: {{ if $present }}{{ $present.data.secret }}{{ else }}{{ randAlphaNum 48 | b64enc }}{{ end }}
{{- end }}
