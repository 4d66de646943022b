# Adds the plugin to the gateway's or the worker's image, which BASE names.
ARG BASE=image-processor-worker

# A gateway needs neither onnxruntime nor the model. The service's environment has no pip, so the image's own installs into it.
FROM ${BASE} AS gateway
USER root
COPY . /tmp/plugin
RUN /usr/local/bin/python -m pip --python /opt/venv install --no-cache-dir --no-deps /tmp/plugin && rm -r /tmp/plugin
USER 10001:10001

FROM ${BASE} AS worker
USER root
COPY . /tmp/plugin
RUN /usr/local/bin/python -m pip --python /opt/venv install --no-cache-dir /tmp/plugin && rm -r /tmp/plugin
RUN cutout-fetch-model
USER 10001:10001
