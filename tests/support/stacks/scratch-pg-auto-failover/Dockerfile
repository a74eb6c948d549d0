FROM debian:bookworm-slim
RUN command -v pg_autoctl || (apt-get update && apt-get install -y postgresql-15-auto-failover pg-auto-failover-cli)
RUN useradd --create-home keeper && install -d -o keeper /run/postgresql
USER keeper
ENV PATH=/usr/lib/postgresql/15/bin:/usr/bin PGDATA=/home/keeper/data
