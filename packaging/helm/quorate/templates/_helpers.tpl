{{/* The selector labels of the pods. They can never change. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{/* The address of a pod, by its name, inside Kubernetes. */}}
{{- define "quorate.host" -}}
{{ .pod }}.{{ .root.Release.Name }}-nodes.{{ .root.Release.Namespace }}.svc
{{- end }}

{{/* The names of the Service, and those from the settings. Certificates must be valid for them, and HTTP rejects other names. */}}
{{- define "quorate.names" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{ .Release.Name }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.cluster.local
{{- with get .Values.settings "tls.names" }},{{ join "," . }}{{ end -}}
{{- end }}

{{/* The seed pods, whose number does not change. */}}
{{- define "quorate.seeds" -}}
{{- $root := . -}}
{{- range $index := until (int .Values.seeds) -}}
{{- if $index }},{{ end -}}
{{ include "quorate.host" (dict "root" $root "pod" (printf "%s-%d" $root.Release.Name $index)) }}:7201
{{- end -}}
{{- end }}
