# Everybody can see the images of the account `visitors` whose image keys begin with `visitors/`.
sources:
  visitors:
    owner: visitors
    public: true
    pdf: true
    video: true
