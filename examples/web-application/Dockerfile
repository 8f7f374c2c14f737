FROM python:3-slim
COPY app.py /app.py
ARG VERSION=1
ENV VERSION=$VERSION
USER 65534
CMD ["python3", "/app.py"]
