//! The keys of loaded images.

use bosun_proto::images::{image_of, loaded_key};

#[test]
fn all_spellings_of_an_image_have_one_key() {
    for (image, name) in [
        ("app", "app:latest"),
        ("library/app:1", "app:1"),
        ("docker.io/library/app:latest", "app:latest"),
        ("index.docker.io/team/app", "team+app:latest"),
        ("docker.io/library/team/app", "library+team+app:latest"),
        ("docker.io/a.example/app", "docker.io+a.example+app:latest"),
        ("localhost:5000/app", "localhost:5000+app:latest"),
    ] {
        assert_eq!(loaded_key("a", image).name, name);
        assert_eq!(loaded_key("a", &image_of(name)).name, name);
    }
}
