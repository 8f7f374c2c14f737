FROM busybox:lab
COPY app /app
COPY --chown=1000:1000 static /static
HEALTHCHECK --interval=1s CMD wget -qO /dev/null http://web:8000/code
