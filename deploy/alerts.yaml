# Alert rules for Prometheus, which asks each node for /metrics. The times and bounds are guesses: adapt them to your cluster.
# Give each cluster a job of its own. ChinwagViewsDiffer does not suit nodes with --membership off, which each count only themselves.
groups:
  - name: chinwag
    rules:
      - alert: ChinwagMemberFailed
        expr: sum by (instance, cause) (increase(chinwag_member_changes_total{event="failed", cause!="reported"}[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} says that a member failed ({{ $labels.cause }})"
          description: "The log of that node names the member, and says why. `silent` is an overloaded or cut-off node, `refused` one that ended."
      - alert: ChinwagMembersComeAndGo
        expr: sum by (instance) (increase(chinwag_member_changes_total{event="rejoined"}[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "Members fail and return, says {{ $labels.instance }}"
          description: "Their machines are overloaded, or the network loses connections. Look at their load, or raise --probe-interval on all nodes."
      - alert: ChinwagViewsDiffer
        # Equal parts agree on their size. The second line therefore compares it with the nodes that answer Prometheus, and the third
        # one with all targets, because Prometheus may reach only one half.
        expr: |
          max by (job) (chinwag_members{status="alive"}) > min by (job) (chinwag_members{status="alive"})
            or max by (job) (chinwag_members{status="alive"}) < count by (job) (chinwag_members{status="alive"})
            or 2 * max by (job) (chinwag_members{status="alive"}) <= count by (job) (up)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "For two minutes, the nodes of {{ $labels.job }} have not seen each other, or only half of them"
          description: "The cluster may have split. docs/troubleshooting.md says how to join its parts."
      - alert: ChinwagClusterDown
        # Pods that are gone leave no `up`. After a cluster has been shut down on purpose, this ends within a day.
        expr: |
          count by (job) (last_over_time(chinwag_members{status="alive"}[1d]))
            unless count by (job) (chinwag_members{status="alive"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "For two minutes, no node of {{ $labels.job }} has answered"
          description: "All nodes are down, or Prometheus cannot reach them or has the wrong secret."
      - alert: ChinwagNotReady
        expr: max by (instance) (chinwag_phase{phase=~"starting|catching up"}) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has not caught up for two minutes"
          description: "A seed or a member is silent. `chinwag doctor` says what the node waits for."
      - alert: ChinwagNodeFull
        expr: chinwag_load_ratio > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.part }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "At 100%, the node refuses more. docs/limits.md says what each part is."
      - alert: ChinwagRumorsMissed
        # the second part is for a node that has just started, and has a gap when it is first asked
        expr: |
          sum by (instance) (increase(chinwag_message_failures_total{reason="gap"}[5m])) > 0
            or sum by (instance) (chinwag_message_failures_total{reason="gap"} and on (instance) time() - chinwag_start_time_seconds < 300) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has missed rumors"
          description: "It was slow, down or cut off for longer than its members retain them, or it has crashed while they ran. Its log names their groups, origins and services."
      - alert: ChinwagRumorsLost
        # `missing` is left out, because members need not have the same methods
        expr: |
          sum by (instance, reason) (increase(chinwag_message_failures_total{kind="rumor", reason=~"failed|refused|unknown"}[5m])) > 0
            or sum by (instance, reason) (
              chinwag_message_failures_total{kind="rumor", reason=~"failed|refused|unknown"} and on (instance) time() - chinwag_start_time_seconds < 300
            ) > 0
            or sum by (instance, reason) (label_replace(
              chinwag_load_entries{part="data.skipped"} and on (instance) time() - chinwag_start_time_seconds < 300, "reason", "skipped", "", ""
            )) > 0
        labels: { severity: warning }
        annotations:
          summary: "A method that {{ $labels.instance }} offers has lost rumors ({{ $labels.reason }})"
          description: >-
            Its handler has failed, its program has taken no messages for 30 s, or the node has ended while it ran them. The log of that
            node says which.
      - alert: ChinwagTopicGaps
        expr: increase(chinwag_topic_gaps_total[5m]) > 0 or (chinwag_topic_gaps_total and on (instance) time() - chinwag_start_time_seconds < 300) > 0
        labels: { severity: warning }
        annotations:
          summary: "Subscribers on {{ $labels.instance }} have missed messages"
          description: "They are slow, or a publisher has crashed or was cut off. `chinwag doctor` names slow subscribers."
      - alert: ChinwagTopicSlowed
        expr: chinwag_topic_slowing_subscribers > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Publishers wait for a subscriber on {{ $labels.instance }}"
          description: "`chinwag doctor` names it. With --slow-streams gap, no stream of a node makes publishers wait."
      - alert: ChinwagValuesDiffer
        expr: increase(chinwag_value_repairs_total[5m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps missing writes of shared values, and gets them only by comparison"
          description: "Its reads are stale meanwhile. It is overloaded, or the network loses its connections."
      - alert: ChinwagCertificateExpires
        # the last quarter of its lifetime, and at most its last 30 days
        expr: chinwag_certificate_remaining_seconds <= clamp_max(chinwag_certificate_lifetime_seconds / 4, 30 * 86400)
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew it. The node reads the new files by itself; its log says so, or why it cannot use them."
      - alert: ChinwagStateNotSaved
        expr: chinwag_load_entries{part="data.failing"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its state"
          description: "The disk is full or broken. After a restart, the node would not know what has happened since."
      - alert: ChinwagCallsFail
        expr: |
          sum by (instance, service) (rate(chinwag_call_errors_total[5m]))
            / sum by (instance, service) (rate(chinwag_call_duration_seconds_count[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.service }} on {{ $labels.instance }} fail"
      - alert: ChinwagCallsSlow
        # `chinwag logs -f` waits for lines on purpose
        expr: histogram_quantile(0.99, sum by (le, service) (rate(chinwag_call_duration_seconds_bucket{service!="log"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One call of {{ $labels.service }} in a hundred takes longer than {{ $value | humanizeDuration }}"
      - alert: ChinwagUnauthorizedRequests
        expr: rate(chinwag_unauthorized_requests_total[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps getting requests without a valid signature"
          description: "A program has the wrong secret, or none."
      - alert: ChinwagPartInTrouble
        # a single panic counts as trouble for one minute
        expr: chinwag_part_trouble > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.part }} on {{ $labels.instance }} has trouble"
          description: "`chinwag doctor` and the dashboard say what it is. For entities, it is usually the store, a panic or a stuck message."
      - alert: ChinwagEntityStoreFails
        expr: sum by (instance) (rate(chinwag_part_events_total{name=~"entities[.].+[.]storeFailures"}[2m])) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "The database of the entities on {{ $labels.instance }} keeps failing"
          description: "It is down, full, locked or slow. `chinwag doctor` shows its error. Hosts reconnect by themselves."
      - alert: ChinwagEntitiesSlow
        expr: histogram_quantile(0.99, sum by (le, part) (rate(chinwag_part_call_duration_seconds_bucket{part=~"entities[.].+"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One call of {{ $labels.part }} in a hundred takes longer than {{ $value | humanizeDuration }}"
          description: "The database or a handler is slow, or calls queue for one key."
      - alert: ChinwagKeyStatesLost
        expr: sum by (instance, name) (increase(chinwag_part_events_total{name=~"(keys[.].+|singleton actors)[.](lost|unreadable|outranked)States"}[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} counts {{ $labels.name }}"
          description: "The log names the keys. A host keeps an unreadable state until a version reads it, or an operator drops it."
      - alert: ChinwagEntityPublicationsLost
        expr: sum by (instance) (increase(chinwag_part_events_total{name=~"entities[.].+[.]lostPublications"}[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Subscribers may have missed publications of the entities on {{ $labels.instance }}"
          description: "Usually the answer to a commit was lost. States and watchers are not affected."
