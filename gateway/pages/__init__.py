"""What a browser opens: the web page, the API's description, and the login of `standalone`."""
