FROM debian:bookworm-slim
RUN command -v patroni || (apt-get update && apt-get install -y postgresql patroni python3-etcd etcd-server haproxy)
COPY start.sh /start.sh
USER postgres
CMD ["sh", "/start.sh"]
