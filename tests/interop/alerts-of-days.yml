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
    alert_rule_test:
      - eval_time: 10d
        alertname: KlammCertificateExpires
        exp_alerts:
          - exp_labels: {instance: a, listener: EXPIRED}
            exp_annotations:
              summary: "The certificate of listener EXPIRED on a has expired"
              description: &advice >-
                Replace the certificate file; the broker loads it without a restart. Clients reject an expired certificate. Lower the limit if your
                certificates are valid for only a few days.
          - exp_labels: {instance: a, listener: SOON}
            exp_annotations:
              summary: "The certificate of listener SOON on a expires in 2d 0h 0m 0s"
              description: *advice
