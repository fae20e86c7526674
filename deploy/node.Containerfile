# The image of the daemon and the command. Its context is the folder that `npm run stage` writes.
FROM docker.io/library/node:24.21.0-slim
COPY . /
USER 1000:1000
# Commands look for dekuper-node/node.yaml.
WORKDIR /etc
ENTRYPOINT ["dekuper"]
