title: Transaction isolation anomalies on the primary and its standbys
