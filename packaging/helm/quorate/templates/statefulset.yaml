{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $archiveSecret := (.Values.archive).existingSecret }}
{{- $pods := 0 }}
{{- if $present }}
{{- $pods = int $present.spec.replicas }}
{{- else if .Release.IsUpgrade }}
{{- /* To enlarge volumes, the StatefulSet is deleted while its pods keep running. */}}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if regexMatch (printf "^%s-[0-9]+$" (regexQuoteMeta $.Release.Name)) .metadata.name }}
{{- if eq (dig "labels" "app.kubernetes.io/instance" "" .metadata) $.Release.Name }}
{{- $pods = max $pods (.metadata.name | splitList "-" | last | add1) | int }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- $new := not (or $present $pods) }}
{{- if and $new (gt (int .Values.seeds) (int .Values.replicas)) }}
{{- fail (printf "seeds is %d, but there are only %d replicas: the cluster would wait for the others forever" (int .Values.seeds) (int .Values.replicas)) }}
{{- end }}
{{- if and (eq (int .Values.seeds) 1) (gt (int .Values.replicas) 1) }}
{{- fail (printf "seeds is 1, so the first pod would form a second cluster if it lost its volume: set seeds=%d" (min 3 (int .Values.replicas))) }}
{{- end }}
{{- if and (lt (int .Values.replicas) $pods) (ne (int .Values.confirmScaleDown) (int .Values.replicas)) }}
{{- fail (printf "scaling down from %d to %d replicas: first run `quorate node remove` for the nodes of the highest-numbered pods, which moves their data, then set confirmScaleDown=%d" $pods (int .Values.replicas) (int .Values.replicas)) }}
{{- end }}
{{- if not (has (int .Values.confirmScaleDown) (list 0 (int .Values.replicas))) }}
{{- fail (printf "confirmScaleDown is still %d, which would allow a later scale-down to that many replicas without confirmation: set confirmScaleDown=0" (int .Values.confirmScaleDown)) }}
{{- end }}
{{- if and $new (eq .Values.access "closed") (lookup "v1" "Secret" .Release.Namespace (printf "%s-invitation" .Release.Name)) }}
{{- fail (printf "the secret %s-invitation is left over from an earlier installation, and would make the pods wait to join that cluster: delete it first" .Release.Name) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.replicas }}
  # The nodes form their cluster together. With OrderedReady, the first pod would wait for the second, which would never
  # be created.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      # No version labels, so that pods restart only if the nodes change.
      labels: {{- include "quorate.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # A Service of that name would set variables that look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      # A node transfers its leaderships and stops within 25 seconds.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "quorate.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: node
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: QUORATE_RACK
              {{- with get .Values.settings "rack" | default .Values.rack }}
              value: {{ . | quote }}
              {{- else }}
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
              {{- end }}
            {{- range $key, $value := include "quorate.settings" . | fromYaml }}
            - name: QUORATE_{{ $key | replace "." "__" | upper }}
              value: {{ $value | quote }}
            {{- end }}
          ports:
            - name: clients
              containerPort: 7101
            - name: nodes
              containerPort: 7201
            - name: http
              containerPort: 7301
            {{- if .Values.outside.domain }}
            - name: outside
              containerPort: {{ .Values.outside.port }}
            {{- end }}
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # A rolling update continues only after the replicas of this node have caught up or, after a volume loss, are
          # rebuilt.
          readinessProbe:
            httpGet:
              path: /readyz?caught-up
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/quorate
            {{- if eq .Values.access "closed" }}
            - name: cluster
              mountPath: /etc/quorate/cluster
              readOnly: true
            - name: invitation
              mountPath: /etc/quorate/invitation
              readOnly: true
            {{- end }}
            {{- if $archiveSecret }}
            - name: archive
              mountPath: /etc/quorate/archive
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or (eq .Values.access "closed") .Values.extraVolumes $archiveSecret }}
      volumes:
        {{- with $archiveSecret }}
        - name: archive
          secret:
            secretName: {{ . }}
            defaultMode: 0400
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      {{- if eq .Values.access "closed" }}
        - name: cluster
          secret:
            secretName: {{ .Values.existingSecret | default (printf "%s-cluster" .Release.Name) }}
            defaultMode: 0400
        # Absent while the cluster forms. `quorate node invite` creates an invitation for a pod that joins later.
        - name: invitation
          secret:
            secretName: {{ .Release.Name }}-invitation
            defaultMode: 0400
            optional: true
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
