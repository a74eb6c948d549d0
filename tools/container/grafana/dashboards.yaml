# Loads the dashboards that compose.yaml mounts into Grafana.
apiVersion: 1
providers:
  - name: outlast
    folder: Outlast
    type: file
    options:
      path: /etc/grafana/dashboards
