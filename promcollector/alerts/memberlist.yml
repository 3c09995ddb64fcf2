# Alerting rules for the metrics of the packages promcollector and status. A
# cluster is the targets with the same labels namespace and job; namespace may be
# missing. All its members must be scraped. Load this file with rule_files in the
# configuration of Prometheus. docs/troubleshooting.md explains the labels code
# and cause.
# The alerts about failures assume a Config.ReconcileTimeout above 15 minutes.
groups:
  - name: memberlist
    rules:
      # The number of members that a node sees.
      - record: memberlist:members:present
        expr: sum without (state) (memberlist_members{state=~"alive|suspect"})

      # The same, but only of members that have run for 2 minutes, and the highest
      # number in that time. Scrapes are not simultaneous, so the current numbers
      # differ during a whole rolling update.
      - record: memberlist:members:settled
        expr: >-
          max_over_time(memberlist:members:present[2m])
          and memberlist_start_time_seconds == memberlist_start_time_seconds offset 2m
          unless ignoring (code, severity) memberlist_problems{code="not_member"}

      # The problems of a node, whether they are warnings or critical.
      - record: memberlist:problems:present
        expr: group without (severity) (memberlist_problems{severity!="info"})

      # This fires once a code has been present for more than 2 of the last 30
      # minutes. "for" would start again with each new severity and each return.
      # The alert outlasts its problem by 150 seconds, which covers a failed
      # scrape and the 2 minutes that a following code needs. If the problem has
      # begun more than once, the alert outlasts it by 10 minutes.
      - alert: MemberlistProblem
        expr: >-
          (max_over_time(memberlist_problems{severity!="info"}[150s])
          or max_over_time(memberlist_problems{severity!="info"}[10m]) and ignoring (severity)
          count_over_time((memberlist:problems:present unless memberlist:problems:present offset 15s)[30m:15s]) > 1)
          and ignoring (severity) count_over_time(memberlist:problems:present[30m:15s]) > 8
        labels:
          severity: "{{ $labels.severity }}"
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.code }}"
          description: >-
            The status page and the log of this node have the details, such as
            an error or the addresses of other nodes.

      # Only the members that have probed a failed one know the cause.
      - record: memberlist:failures:by_cause
        expr: >-
          max by (namespace, job, cause) (memberlist_recent_failures{cause!="unknown"})
          or on (namespace, job) max by (namespace, job, cause) (memberlist_recent_failures)

      # This names the causes that have lasted for 2 minutes. If only the failure
      # has, because its cause has changed, it names the current ones.
      - alert: MemberlistMemberFailed
        expr: >-
          memberlist:failures:by_cause and count_over_time(memberlist:failures:by_cause[135s:15s]) > 8
          or on (namespace, job) (memberlist:failures:by_cause and on (namespace, job)
          count_over_time((group by (namespace, job) (memberlist:failures:by_cause))[135s:15s]) > 8)
        labels:
          severity: warning
        annotations:
          summary: "Failed members of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: {{ $value }}, probable cause: {{ $labels.cause }}"
          description: >-
            The status page names them. A process that ends without Leave counts
            as failed. The alert ends when they return or after an hour. If one
            is gone for good, run: memberlist remove ADDRESS MEMBER

      - alert: MemberlistNodeNotReached
        expr: >-
          memberlist_ready == 0
          unless ignoring (code, severity) memberlist_problems{code="not_member"}
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: >-
            The problem not_ready on its status page says why, and how to go on.
            The node may be waiting for a silent seed or for the state. Or no
            member reaches it: then it also has the problem not_reached.

      - alert: MemberlistMembersLost
        # Members that leave are not dead, and dead ones may have been replaced.
        expr: >-
          memberlist:members:present <= 0.5 * max_over_time(memberlist:members:present[15m])
          and memberlist:members:present <= ignoring (state)
          (max_over_time(memberlist_members{state="dead"}[15m]) - min_over_time(memberlist_members{state="dead"}[15m]))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} sees only {{ $value }} members"
          description: >-
            At least half of the members have failed within the last 15 minutes.
            If most instances report this, these members have ended or the
            network is partitioned. If only one instance reports it, that
            instance is cut off from the network.

      - alert: MemberlistSplit
        expr: >-
          min by (namespace, job) (memberlist:members:settled)
          < count by (namespace, job) (memberlist:members:settled)
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "The nodes of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} do not form one cluster"
          description: >-
            A node sees {{ $value }} members, although more nodes run. The
            network is partitioned, or some nodes have never joined the others.
            Compare memberlist_members by instance.

      - alert: MemberlistMembersDisagree
        expr: >-
          max by (namespace, job) (min_over_time(memberlist:members:present[2m]) and memberlist:members:settled)
          > min by (namespace, job) (memberlist:members:settled)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The members of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} see different numbers of members"
          description: >-
            One instance sees {{ $value }} members, others see fewer. The cluster
            may be partitioned, or some nodes may never have joined it. Compare
            memberlist_members by instance.

      # While an update changes the number of shards, only one number applies.
      - alert: MemberlistShardsNotRunning
        expr: >-
          max by (namespace, job, shards) (memberlist_shards_effective{shards!~"kv/.*"})
          - sum by (namespace, job, shards) (max_over_time(memberlist_shards{state="running"}[2m])) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} shards of {{ $labels.shards }} in {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} run nowhere"
          description: >-
            No member serves and calls Shards.Run, there is no quorum, or a
            function does not return. The status page shows owners and problems.

      # The metrics of shards also cover the 64 parts of each KV, as "kv/NAME".
      - alert: MemberlistKVNotServed
        expr: >-
          max by (namespace, job, kv) (label_replace(
          max by (namespace, job, shards) (memberlist_shards_effective{shards=~"kv/.*"})
          - sum by (namespace, job, shards) (max_over_time(memberlist_shards{state="running"}[2m])),
          "kv", "$1", "shards", "kv/(.*)")) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "No member of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} serves some keys of the KV {{ $labels.kv }}"
          description: >-
            Calls for these keys fail. The status page shows the state of each
            voter, and the problem no_quorum names those that are missing.

      # The calls that fail in one failover leave the window before this fires.
      - alert: MemberlistKVCallsFail
        expr: >-
          sum by (namespace, job, kv) (rate(memberlist_kv_calls_total{result=~"uncertain|timeout|overloaded|full"}[3m]))
          / sum by (namespace, job, kv) (rate(memberlist_kv_calls_total[3m])) > 0.01
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of the KV {{ $labels.kv }} in {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} fail"
          description: >-
            The label result of memberlist_kv_calls_total says how. The status
            page shows the state of each voter.

      # A store that is full of evictable tombstones is healthy.
      - alert: MemberlistStoreFillingUp
        expr: >-
          (memberlist_store_live_bytes + memberlist_store_tombstone_bytes - memberlist_store_evictable_bytes)
          / memberlist_store_max_bytes > 0.75
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Shared data on {{ $labels.instance }} needs {{ $value | humanizePercentage }} of MaxBytes"
          description: >-
            Put fails at 100%. If tombstones take the room, a member is absent,
            or too many keys were deleted within minutes. Bring the member back,
            or raise Options.MaxBytes on all members. If it is gone for good, run:
            memberlist remove ADDRESS MEMBER

      # Failures of members whose processes still run. A deploy causes none.
      - record: memberlist:failures:running
        expr: max by (namespace, job) (memberlist_recent_failures{cause=~"process_paused|overloaded|one_way|firewall"})

      # A member that answers well between its failures is hardly ever suppressed.
      # So three such failures within 30 minutes count, too.
      - alert: MemberlistMemberFlaps
        expr: >-
          max by (namespace, job) (memberlist_suppressed_members) > 0
          or max_over_time(memberlist:failures:running[10m])
          and count_over_time((memberlist:failures:running unless memberlist:failures:running offset 15s)[30m:15s]) > 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A member of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} fails again and again"
          description: >-
            Members keep failing although their processes run, and flap damping
            may delay their return. The history on the status page names them.
            Typical causes are an overloaded host and a bad link.

      - alert: MemberlistNodeUnhealthy
        expr: avg_over_time(memberlist_health_score[10m]) > 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} answers late or loses packets"
          description: >-
            The health score of this node is {{ $value | printf "%.1f" }} on
            average, and 0 is healthy. The process has too little CPU time, or
            its network loses packets.

      - alert: MemberlistProbesFail
        expr: rate(memberlist_failed_probes_total[10m]) > 0.05 * rate(memberlist_probes_total[10m])
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: More than 5 % of the probes by {{ $labels.instance }} fail
          description: >-
            Members do not answer this node, neither directly nor through others.
            The network loses packets, or several members are overloaded.

      - alert: MemberlistMessagesRefused
        expr: sum by (namespace, job, instance, queue) (increase(memberlist_dropped_total{queue=~"seal|policy|label"}[10m])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses messages of another node"
          description: >-
            A node with another encryption key (queue seal or policy) or another
            label (queue label) contacts this node. The log names its address.

      - alert: MemberlistQueueFull
        expr: sum by (namespace, job, instance, queue) (increase(memberlist_dropped_total{reason=~".*queue full"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} drops items of the queue {{ $labels.queue }}"
          description: >-
            Causes by queue: "messages" means that Delegate.NotifyMsg is too
            slow, "alive" that AliveDelegate.NotifyAlive is too slow,
            "outbox" that the application writes faster than a member receives,
            and "packet" that the network does not accept packets as fast as
            they are sent.
