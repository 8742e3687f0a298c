# Build from the repository root: docker build -f deploy/Dockerfile -t balsa:0.12.0 .
FROM node:26-bookworm-slim AS build
WORKDIR /src
COPY . .
RUN npm ci --ignore-scripts && npm pack

FROM node:26-bookworm-slim
COPY --from=build /src/balsa-*.tgz /tmp/
RUN npm install --global --ignore-scripts /tmp/balsa-*.tgz \
 && npm cache clean --force \
 && install -d -o 1000 -g 0 -m 0770 /var/lib/balsa
USER 1000
# The lowest precedence: a flag or BALSA_DATA_DIR overrides it.
ENV ETCD_DATA_DIR=/var/lib/balsa/data
WORKDIR /var/lib/balsa
VOLUME /var/lib/balsa
EXPOSE 2379 2380
CMD ["balsad"]
