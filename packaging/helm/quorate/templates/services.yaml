# The addresses of the nodes. They must be able to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - name: clients
      port: 7101
    - name: nodes
      port: 7201
    - name: http
      port: 7301
---
# The bootstrap address for clients. Any node returns the addresses of all nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - name: clients
      port: 7101
      targetPort: clients
    - name: http
      port: 7301
      targetPort: http
{{- if .Values.outside.domain }}
{{- range $index := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $.Release.Name $index }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-outside
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  {{- with $.Values.outside.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ $key }}: {{ $value | replace "POD" $pod | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $.Values.outside.type }}
  {{- if eq $.Values.outside.type "LoadBalancer" }}
  # Keeps the addresses of clients, by which nodes throttle failed logins and divide connection slots.
  externalTrafficPolicy: Local
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: outside
      port: {{ $.Values.outside.port }}
      targetPort: outside
{{- end }}
{{- end }}
