ARG BASE
FROM ${BASE}
COPY start.sh /start.sh
USER postgres
ENTRYPOINT ["sh", "/start.sh"]
