# Certificates are replaced under load, both correctly and incorrectly. See docs/guides/scenarios.md.
title: Certificate rotation under load, and expired or invalid certificates
cases:
  - name: ca-rotation-untrusted
    title: Servers switch to a certificate authority that clients do not trust
    drill: ca-rotation
    system: patroni
    settings: [timeline.0.params.trusted=false]
    expected:
      checks: [outage]
      why: clients cannot verify the primary's certificate, and Patroni does not treat that as a failure
      must: true
  - name: certificate-expired
    title: Clients reconnect while the primary's certificate is expired
    drill: certificate-renewed-late
    system: patroni
    settings: [timeline.0.heal=18s]
    expected:
      checks: [outage]
      why: clients cannot verify the primary's certificate, and Patroni does not treat that as a failure
      must: true
  - name: certificate-of-another-host
    title: Clients reconnect while the primary has another host's certificate
    drill: certificate-renewed-late
    system: patroni
    settings: [timeline.0.heal=18s, timeline.0.fault=cert_wrong_name]
    expected:
      checks: [outage]
      why: clients cannot verify the primary's certificate, and Patroni does not treat that as a failure
      must: true
