{{/* The selector labels of the pods. They can never change. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* A version as a label value, which cannot contain "+" or exceed 63 characters. */}}
{{- define "quorate.label" -}}
{{ . | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ include "quorate.label" .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "quorate.label" (printf "%s-%s" .Chart.Name .Chart.Version) }}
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

{{/* The settings of a node, as strings. Those from the values replace the chart's own. */}}
{{- define "quorate.settings" -}}
{{- $any := ternary "[::]" "0.0.0.0" (eq (toString .Values.ipFamily) "IPv6") -}}
{{- $host := include "quorate.host" (dict "root" . "pod" "$(POD_NAME)") -}}
{{- $all := dict "data_dir" "/var/lib/quorate" "seeds" (include "quorate.seeds" .) "tls.names" (include "quorate.names" .) -}}
{{- $_ := merge $all (dict "listen" (print $any ":7101") "peer_listen" (print $any ":7201") "http_listen" (print $any ":7301")) -}}
{{- $_ := merge $all (dict "advertise" (print $host ":7101") "peer_advertise" (print $host ":7201")) -}}
{{- if eq .Values.access "open" -}}
{{- $_ := set $all "open" "true" -}}
{{- else -}}
{{- $_ := set $all "cluster_secret_file" "/etc/quorate/cluster/secret" -}}
{{- if gt (int .Values.seeds) 1 -}}
{{- $_ := set $all "invitation_file" "/etc/quorate/invitation/secret" -}}
{{- end -}}
{{- end -}}
{{- $archive := .Values.archive | default dict -}}
{{- with $archive.url }}{{ $_ := set $all "archive.url" . }}{{ end -}}
{{- with $archive.restoreFrom }}{{ $_ := set $all "archive.restore_from" . }}{{ end -}}
{{- if $archive.existingSecret }}{{ $_ := set $all "archive.credentials" "file:/etc/quorate/archive/credentials" }}{{ end -}}
{{- with .Values.outside -}}
{{- if .domain -}}
{{- $_ := set $all "listeners" (printf "outside=%s:%d advertise=$(POD_NAME).%s:%d" $any (int .port) .domain (int .port)) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := omit .Values.settings "tls.names" "rack" -}}
{{- /* As a string, a large number of a values file would become 1.07e+09. */ -}}
{{- $_ := set $all $key (ternary $value (toJson $value) (kindIs "string" $value)) -}}
{{- end -}}
{{ toYaml $all }}
{{- end }}
