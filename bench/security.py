"""What the production checklist adds to a cluster: TLS on both ports, and a user for each request."""

import base64
import json
import os
import secrets
import ssl
import subprocess

NEW_CERTIFICATE = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


class Security:
    """Writes its files into `folder`. One self-signed certificate serves all nodes, and is their authority."""

    def __init__(self, folder: str) -> None:
        self.certificate, self.key, self.users = (
            os.path.join(folder, name) for name in ("tls.pem", "tls.key", "users")
        )
        names = ["-subj", "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1"]
        files = ["-keyout", self.key, "-out", self.certificate]
        subprocess.run([*NEW_CERTIFICATE, *names, *files], check=True, capture_output=True)
        self.user, self.password = "app", secrets.token_hex(16)
        with open(self.users, "w") as file:
            json.dump([{"username": self.user, "password": self.password, "perms": ["all"]}], file)
        self.authorization = "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        self.context = ssl.create_default_context(cafile=self.certificate)

    def flags(self) -> list[str]:
        return [
            *("-http-cert", self.certificate, "-http-key", self.key),
            *("-node-cert", self.certificate, "-node-key", self.key),
            *("-node-ca-cert", self.certificate, "-node-verify-client"),
            *("-auth", self.users, "-join-as", self.user),
        ]
