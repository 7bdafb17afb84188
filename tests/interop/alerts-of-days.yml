# Like alerts.yml, for tests that span days: one evaluation for each minute would be slow.
rule_files: [../../docs/alerts.yml]
evaluation_interval: 1h
tests:
  - name: certificates that expire
    interval: 1h
    input_series:
      # At the end of the test it is day 10.
      - {series: 'klamm_certificate_expiry_seconds{instance="a", listener="EXPIRED"}', values: "777600x240"}
      - {series: 'klamm_certificate_expiry_seconds{instance="a", listener="SOON"}', values: "1036800x240"}
      - {series: 'klamm_certificate_expiry_seconds{instance="a", listener="LATER"}', values: "3456000x240"}
      # A certificate for six days has two left, and its root has twenty.
      - {series: 'klamm_certificate_expiry_seconds{instance="b", listener="SSL", subject="CN=broker"}', values: "1036800x240"}
      - {series: 'klamm_certificate_notice_seconds{instance="b", listener="SSL", subject="CN=broker"}', values: "51840x240"}
      - {series: 'klamm_certificate_expiry_seconds{instance="b", listener="SSL", subject="CN=root"}', values: "2592000x240"}
      - {series: 'klamm_certificate_notice_seconds{instance="b", listener="SSL", subject="CN=root"}', values: "2419200x240"}
    alert_rule_test:
      - eval_time: 10d
        alertname: KlammCertificateExpires
        exp_alerts:
          - exp_labels: {instance: a, listener: EXPIRED}
            exp_annotations:
              summary: "The certificate of listener EXPIRED on a has expired"
              description: &advice >-
                Replace the certificate file; the broker loads it without a restart. Clients need a renewed root in their trust stores too.
          - exp_labels: {instance: a, listener: SOON}
            exp_annotations:
              summary: "The certificate of listener SOON on a expires in 2d 0h 0m 0s"
              description: *advice
          - exp_labels: {instance: b, listener: SSL, subject: CN=root}
            exp_annotations:
              summary: "The certificate CN=root of listener SSL on b expires in 20d 0h 0m 0s"
              description: *advice
