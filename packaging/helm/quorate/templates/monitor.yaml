{{- if .Values.monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        # The alerts match jobs whose name contains "quorate", and treat each job as one cluster.
        - action: replace
          targetLabel: job
          replacement: quorate/{{ .Release.Namespace }}/{{ .Release.Name }}
        {{- with .Values.monitor.endpoint.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with omit .Values.monitor.endpoint "relabelings" }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- end }}
