//! A way to a port that can fall silent.

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
};

pub(crate) struct Relay {
    pub port: u16,
    is_silent: watch::Sender<bool>,
}

impl Relay {
    pub(crate) async fn start(to: u16) -> Relay {
        let (listener, is_silent) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), watch::Sender::new(false));
        let (port, changes) = (listener.local_addr().unwrap().port(), is_silent.subscribe());
        tokio::spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let mut changes = changes.clone();
                tokio::spawn(async move {
                    let copy = async {
                        copy_bidirectional(&mut near, &mut TcpStream::connect(("127.0.0.1", to)).await?).await
                    };
                    tokio::select! {
                        biased;
                        _ = changes.wait_for(|is_silent| *is_silent) => {}
                        _ = copy => return,
                    }
                    std::future::pending().await
                });
            }
        });
        Relay { port, is_silent }
    }

    /// While it is silent, all connections stay open and pass nothing on, and they never do again.
    pub(crate) fn set_silent(&self, is_silent: bool) {
        self.is_silent.send_replace(is_silent);
    }
}
