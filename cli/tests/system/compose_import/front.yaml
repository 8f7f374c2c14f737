# Adds a proxy to examples/from-compose. nginx resolves the name of its backend only once, and the file lists no port for that backend.
services:
  proxy:
    image: nginx
    ports: ["8080:80"]
    configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
    volumes: ["./site:/usr/share/nginx/html:ro"]
    depends_on: [Greeting.App]

  Greeting.App:
    image: busybox
    user: "1000:1000"
    environment:
      GREETING: $$HOME $$(GREETING) "a" 'b'
      API_TOKEN: $$$$1
    secrets: [password]
    tmpfs: /www:size=1m
    stop_signal: SIGKILL
    command: [sh, -c, 'echo "$$GREETING $$API_TOKEN $$(id -u) $$(cat /run/secrets/password)" >/www/greeting; httpd -f -p 8000 -h /www']

configs:
  proxy:
    content: |
      server { listen 80; root /usr/share/nginx/html; location /greeting { proxy_pass http://Greeting.App:8000; } }

secrets:
  password: {environment: DB_PASSWORD}
