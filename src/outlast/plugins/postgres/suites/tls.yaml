# Certificates change under load, in time and too late. See docs/tls.md.
title: Certificates are replaced without an outage, and broken ones are found
cases:
  - name: ca-rotation-untrusted
    title: Servers change to an authority that nobody was given
    drill: ca-rotation
    system: patroni
    settings: [timeline.0.params.trusted=false]
    expected:
      checks: [outage]
      why: no client can verify the primary, and Patroni sees no reason to fail over
      must: true
  - name: certificate-expired
    title: Clients reconnect while the primary's certificate is expired
    drill: certificate-renewed-late
    system: patroni
    settings: [timeline.0.heal=18s]
    expected:
      checks: [outage]
      why: no client can verify the primary, and Patroni sees no reason to fail over
      must: true
  - name: certificate-of-another-host
    title: Clients reconnect while the primary has another host's certificate
    drill: certificate-renewed-late
    system: patroni
    settings: [timeline.0.heal=18s, timeline.0.fault=cert_wrong_name]
    expected:
      checks: [outage]
      why: no client can verify the primary, and Patroni sees no reason to fail over
      must: true
