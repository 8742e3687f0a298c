# Build in the tutorial's directory, which has Balsa's tarball and a package-lock.json.
FROM node:26-bookworm-slim
WORKDIR /app
COPY package.json package-lock.json balsa-*.tgz ./
RUN npm ci --omit=dev && install -d -o 1000 data
COPY *.mjs ./
USER 1000
ENV PATH=/app/node_modules/.bin:$PATH
ENV HTTP_HOST=0.0.0.0
ENV PEER_LISTEN=0.0.0.0:7000
# A member whose data directory is not on a volume fails, instead of storing data that ends with its container.
ENV REQUIRE_VOLUME=true
EXPOSE 3000 7000
CMD ["node", "server.mjs"]
