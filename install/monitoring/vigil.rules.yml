# Alert rules of Vigil for Prometheus. Scrape every node. Each cluster needs a name of its own.
# `crm help reference/metrics` explains the alerts, and `crm help guide/troubleshooting` the codes.
groups:
  - name: vigil
    rules:
      # A node without quorum cannot see what the others run. Its findings count only if no node has quorum.
      - record: instance:vigil_info:trusted
        expr: |
          (vigil_info and on (job, instance) ha_cluster_corosync_quorate == 1) or on (cluster) vigil_info

      # A service that waits for a ticket is meant to run at another site. TicketNowhere watches it.
      - record: cluster:vigil_finding:problems
        expr: |
          max by (cluster, code, severity, subject) (
            (
              vigil_finding{severity!="notice", code!="ticket-missing"}
              unless (
                vigil_finding{code="service-down"} and on (job, instance, subject) vigil_finding{code="ticket-missing"}
              )
            ) * on (job, instance) group_left (cluster) instance:vigil_info:trusted
          )

      - alert: ServiceDown
        expr: cluster:vigil_finding:problems{code="service-down"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.subject }} is down"
          description: "The cause, and what helps: crm why {{ $labels.subject }}"
          runbook: "crm help service-down"

      # With no-quorum-policy=ignore the services run on, and the finding is only a warning.
      - alert: NoQuorum
        expr: |
          (ha_cluster_corosync_quorate == 0 unless on (job, instance) vigil_finding{code="no-quorum", severity="warning"})
          * on (job, instance) group_left (cluster, node) vigil_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} has no quorum"
          description: "The votes, and how to go on: crm cluster quorum"
          runbook: "crm help no-quorum"

      - alert: NodeUnclean
        expr: cluster:vigil_finding:problems{code="node-lost"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.subject }} is lost and not known to be off"
          description: "Its services start elsewhere only after its fencing. See crm status."
          runbook: "crm help node-lost"

      - alert: FencingFailed
        expr: (vigil_fencing_failure_age_seconds < 600) * on (job, instance) group_left (cluster) vigil_info
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the fencing of {{ $labels.target }} has failed"
          description: "The answer of the device: crm fencing history {{ $labels.target }}"
          runbook: "crm help fencing-waits"

      - alert: ClusterError
        expr: cluster:vigil_finding:problems{severity="error", code!~"service-down|no-quorum|node-lost"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.code }} {{ $labels.subject }}"
          description: "The cause and the remedy: crm cluster health"
          runbook: "crm help {{ $labels.code }}"

      - alert: TicketNowhere
        expr: max by (ticket) (vigil_ticket_granted * (1 - vigil_ticket_standby)) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No site may run the services of the ticket {{ $labels.ticket }}"
          description: "At each site: crm site ticket show {{ $labels.ticket }}"
          runbook: "crm help ticket-missing"

      - alert: TicketAtTwoSites
        expr: |
          sum by (ticket) (
            max by (ticket, cluster) (
              vigil_ticket_granted * on (job, instance) group_left (cluster) instance:vigil_info:trusted
            )
          ) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Several sites have the ticket {{ $labels.ticket }}"
          description: "Its services may run twice. Revoke it at all sites but one."
          runbook: "crm help recipes/tickets"

      - alert: NoMetrics
        expr: up{job=~"vigil.*"} == 0 or (up == 0 and on (job, instance) last_over_time(vigil_info[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} gives no metrics"
          description: "The node is off or cut off, or its daemons do not run."
          runbook: "crm help node-offline"

      - alert: NoCluster
        expr: absent(vigil_info)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus reads no node of Vigil"
          description: "Check scrape_configs, and metrics.listen in vigil.toml."
          runbook: "crm help guide/monitoring"

      - alert: NodeOffline
        expr: cluster:vigil_finding:problems{code="node-offline"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.subject }} is offline"
          description: "Why it left: crm status"
          runbook: "crm help node-offline"

      - alert: ResourceFailed
        expr: cluster:vigil_finding:problems{code=~"operation-failed|service-degraded"}
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.subject }} has failed"
          description: "See crm status. Once it is repaired: crm resource cleanup {{ $labels.subject }}"
          runbook: "crm help {{ $labels.code }}"

      - alert: FencingAtRisk
        expr: cluster:vigil_finding:problems{code=~"fence-device-(failed|disabled|wrong)|node-not-fenceable"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.code }} {{ $labels.subject }}"
          description: "A lost node may stay unfenced, and its services down. See crm fencing check."
          runbook: "crm help {{ $labels.code }}"

      - alert: ReplicaAtRisk
        expr: cluster:vigil_finding:problems{code=~"replica-.*|last-copy|database-disk"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.code }} {{ $labels.subject }}"
          description: "A fault of the primary could lose data. See crm status."
          runbook: "crm help {{ $labels.code }}"

      - alert: TieBreakerDown
        expr: (vigil_tie_breaker_up == 0) * on (job, instance) group_left (cluster, node) vigil_info
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the tie-breaker ({{ $labels.type }}) does not answer {{ $labels.node }}"
          description: "What a fault would cost now: crm cluster quorum"
          runbook: "crm help next-fault-risk"

      - alert: LinkDown
        expr: |
          (vigil_link_up == 0 and on (job, instance, peer) vigil_peer_alive == 1)
          * on (job, instance) group_left (cluster, node) vigil_info
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} does not hear {{ $labels.peer }} on link {{ $labels.link }}"
          description: "To find the cause: crm cluster doctor"
          runbook: "crm help link-silent"

      - alert: HeartbeatsLate
        expr: (increase(vigil_peer_late_total[15m]) > 3) * on (job, instance) group_left (cluster, node) vigil_info
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the heartbeats of {{ $labels.peer }} are often late at {{ $labels.node }}"
          description: "A longer silence gets the node fenced. See crm cluster links."
          runbook: "crm help guide/links"

      - alert: HealthUnknown
        expr: |
          vigil_info and on (job, instance) (vigil_health{state="unknown"} == 1 or ha_cluster_scrape_success == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} cannot judge the health"
          description: "Other alerts may be missing. On that node: crm cluster health"
          runbook: "crm help no-answer"

      # This covers all other findings, and a cluster that alternates between several.
      - alert: NeedsAttention
        expr: count by (cluster) (cluster:vigil_finding:problems)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }} is not healthy"
          description: "The findings and their remedies: crm cluster health"
          runbook: "crm help troubleshooting"
