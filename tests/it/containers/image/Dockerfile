# Everything that the tests run beside Serin and the example. tests/tools/build-images adds the two programs.
FROM python:3.15-slim
RUN apt-get update && apt-get install --yes --no-install-recommends docker-registry git && rm -rf /var/lib/apt/lists/*
COPY prometheus traefik /usr/local/bin/
COPY *.py registry.yaml /app/
USER 65532:65532
ENTRYPOINT ["python3", "/app/faulty_agent.py"]
