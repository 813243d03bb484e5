# docker build --tag registry.example.com/own-agent:1.0.0 .
FROM python:3.15-slim
COPY agent.py /app/
# A number, because Kubernetes cannot check `runAsNonRoot` with a name.
USER 65532:65532
# Without a shell, so that the agent gets SIGTERM.
ENTRYPOINT ["python3", "/app/agent.py"]
