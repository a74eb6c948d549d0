# The data source of compose.yaml's Grafana. Whichever lab runs Prometheus has the network alias `lab`.
apiVersion: 1
datasources:
  - name: Outlast
    type: prometheus
    access: proxy
    url: http://lab:9090
    jsonData:
      timeInterval: 1s # the default of 15 s can hide a failover
