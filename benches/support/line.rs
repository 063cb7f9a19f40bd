//! Hosts with a delay between them that TCP can feel, on a kernel without `netem`.
//!
//! Each host is a network namespace with a TUN device, and a thread carries the packets between the devices. A proxy that delays bytes would
//! hide the delay from TCP.
#![allow(unsafe_code)]

use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    os::{fd::AsRawFd as _, unix::fs::OpenOptionsExt as _},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// The hosts are dealt to so many sites in turn.
pub const SITES: usize = 3;

/// The delay within a site, one way.
const NEAR: Duration = Duration::from_micros(50);

/// Hosts with the numbers from 1 on. The thread that has made them stays on one of them.
pub struct Line {
    namespaces: Vec<File>,
    is_over: Arc<AtomicBool>,
    crossed: Arc<AtomicU64>,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

impl Line {
    /// Makes hosts whose sites are `far` apart, one way.
    ///
    /// # Errors
    /// Without the rights of root, `/dev/net/tun` or the command `ip`.
    pub fn new(hosts: usize, far: Duration) -> io::Result<Line> {
        let (namespaces, devices) = (1..=hosts).map(make_host).collect::<io::Result<(_, Vec<File>)>>()?;
        let line = Line { namespaces, is_over: Arc::default(), crossed: Arc::default() };
        let (is_over, crossed) = (line.is_over.clone(), line.crossed.clone());
        thread::spawn(move || route(&devices, far, &is_over, &crossed));
        Ok(line)
    }

    /// Returns the bytes of all packets that have gone from one site to another.
    pub fn crossed(&self) -> u64 {
        self.crossed.load(Ordering::Relaxed)
    }

    /// Moves this thread to a host, with the threads, sockets and processes that it makes from now on. Returns the host's address.
    pub fn enter(&self, host: usize) -> String {
        // SAFETY: the descriptor is open
        checked(unsafe { libc::setns(self.namespaces[host - 1].as_raw_fd(), libc::CLONE_NEWNET) }).unwrap();
        address(host)
    }
}

fn address(host: usize) -> String {
    format!("127.1.0.{host}")
}

fn checked(status: i32) -> io::Result<()> {
    if status < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Moves this thread into a new namespace, and returns that and its device.
fn make_host(host: usize) -> io::Result<(File, File)> {
    // SAFETY: the call takes no memory
    checked(unsafe { libc::unshare(libc::CLONE_NEWNET) })?;
    let device = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    // SAFETY: zeros are a valid `ifreq`
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name.iter_mut().zip(b"line").for_each(|(place, byte)| *place = *byte as libc::c_char);
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: the descriptor is open, and this request reads and writes one `ifreq`
    checked(unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, &raw mut request) })?;
    // nodes need no secret on these addresses, which leave a host only with this setting
    fs::write("/proc/sys/net/ipv4/conf/all/route_localnet", "1")?;
    let own = address(host);
    for words in [
        "link set lo up".to_owned(),
        "address replace 127.0.0.1/32 dev lo".to_owned(),
        "address delete 127.0.0.1/8 dev lo".to_owned(),
        format!("address add {own}/32 dev line scope global"),
        "link set line up txqueuelen 20000".to_owned(),
        format!("route add 127.1.0.0/24 dev line src {own} congctl cubic"),
    ] {
        if !Command::new("ip").args(words.split(' ')).status()?.success() {
            return Err(io::Error::other(format!("`ip {words}` has failed")));
        }
    }
    Ok((File::open("/proc/thread-self/ns/net")?, device))
}

/// Carries packets until the line is dropped.
fn route(devices: &[File], far: Duration, is_over: &AtomicBool, crossed: &AtomicU64) {
    let watch = |device: &File| libc::pollfd { fd: device.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let mut watched = Vec::from_iter(devices.iter().map(watch));
    // each queue has one delay, so its packets are due in order
    let mut queues: [VecDeque<(Instant, usize, Vec<u8>)>; 2] = Default::default();
    let mut buffer = [0; 2_048];
    // a busy machine should slow the nodes, and not the network; without the right to that, it slows both
    // SAFETY: the call takes no memory, and on Linux concerns this thread alone
    unsafe { libc::nice(-10) };
    while !is_over.load(Ordering::Relaxed) {
        let next = queues.iter().filter_map(|queue| Some(queue.front()?.0)).min();
        let wait = next.map_or(Duration::from_millis(100), |due| due.saturating_duration_since(Instant::now()));
        let wait = libc::timespec { tv_sec: wait.as_secs() as _, tv_nsec: wait.subsec_nanos().into() };
        // SAFETY: the pointers are those of a slice of this length and of a value, which outlive the call
        unsafe { libc::ppoll(watched.as_mut_ptr(), watched.len() as _, &raw const wait, std::ptr::null()) };
        for (from, mut device) in devices.iter().enumerate().filter(|(from, _)| watched[*from].revents != 0) {
            for _ in 0..256 {
                let Ok(length) = device.read(&mut buffer) else { break };
                // the header of IPv4 ends with the address of the receiver
                let to = usize::from(buffer[19]).wrapping_sub(1);
                if buffer[0] >> 4 == 4 && to < devices.len() {
                    let is_far = from % SITES != to % SITES;
                    crossed.fetch_add(if is_far { length as u64 } else { 0 }, Ordering::Relaxed);
                    let due = Instant::now() + if is_far { far } else { NEAR };
                    queues[usize::from(is_far)].push_back((due, to, buffer[..length].to_vec()));
                }
            }
        }
        let now = Instant::now();
        for queue in &mut queues {
            let due = queue.partition_point(|(due, ..)| *due <= now);
            // a device that is full loses the packet, as a router would
            queue.drain(..due).for_each(|(_, to, packet)| drop((&devices[to]).write(&packet)));
        }
    }
}
