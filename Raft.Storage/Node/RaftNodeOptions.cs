using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage;

/// <summary>Settings of a <see cref="RaftNode{TResult}"/>.</summary>
public sealed record RaftNodeOptions
{
    /// <summary>The environment variable behind <see cref="AcceptedRuntime"/>.</summary>
    internal const string AcceptedRuntimeVariable = "RAFT_ACCEPT_RUNTIME";

    private const long LargestEntry = 1L << 30; // the size limit of a message between nodes
    private const long DefaultMaxEntryBytes = 16 * 1024 * 1024;
    private const long DefaultMaxUncommittedBytes = 64 * 1024 * 1024;
    private const int MaxClusterNameLength = 255;
    private const int MaxIntervalsInLog = 10;

    // MaxTimeout is the longest delay that a timer accepts. MaxInterval is lower, because timers are set to multiples
    // of Raft's intervals.
    private static readonly TimeSpan MaxTimeout = TimeSpan.FromMilliseconds(uint.MaxValue - 1);
    private static readonly TimeSpan MaxInterval = TimeSpan.FromDays(5);

    private readonly long? _snapshotInterval; // null for the default, which grows with the snapshot

    /// <summary>The node's own data directory. It is created if necessary.</summary>
    public required string Directory { get; init; }

    /// <summary>
    /// The host:port at which other nodes reach this one. It may change between starts, as long as the node can reach a
    /// member at its last known address or at one in <see cref="Members"/>.
    /// </summary>
    public required string Address { get; init; }

    /// <summary>
    /// The seed addresses, for a node whose <see cref="Directory"/> is empty. To bootstrap a cluster, give all initial
    /// nodes the same list of all their addresses. The cluster starts once all those nodes are up. To join a cluster,
    /// list existing members only. Default: empty, which bootstraps a single-node cluster.
    /// </summary>
    public IReadOnlyList<string> Members { get; init; } = [];

    /// <summary>
    /// The name of the cluster, the same on all its nodes. A node joins only nodes with the same name, so that a wrong
    /// address in <see cref="Members"/> cannot merge two clusters. The name is compared only when a node joins. At
    /// most 255 characters. Default: empty, which matches only nodes whose name is empty too.
    /// </summary>
    public string ClusterName { get; init; } = "";

    /// <summary>
    /// The role that the node gets when it joins. A learner has the data but no vote; a witness has a vote but no data.
    /// Neither can bootstrap a cluster, so <see cref="Members"/> must list only other nodes. Default: voter.
    /// </summary>
    public MemberRole Role { get; init; }

    /// <summary>
    /// The address of the member that should lead whenever it is healthy; the same on all nodes. That member gets
    /// leadership back once it has been healthy for three election timeouts. The wait doubles each time it loses
    /// leadership again. Default: none.
    /// </summary>
    public string? PreferredLeader { get; init; }

    /// <summary>
    /// Whether a leader is replaced when a majority has found it clearly slower than the other voters for several
    /// seconds. While leader work runs, only a slow network counts, and not a busy or throttled process. Use the same
    /// value on all nodes. Default: true.
    /// </summary>
    public bool ReplaceSlowLeader { get; init; } = true;

    /// <summary>
    /// How long a member may be unreachable before the leader removes it. It is removed only once a node of the same
    /// role has joined in its place, so the cluster never shrinks. Default: zero, which means never.
    /// </summary>
    public TimeSpan RemoveDeadAfter { get; init; }

    /// <summary>
    /// Keeps the cluster on the protocol of the previous release, so that its nodes can be rolled back. Without this
    /// setting, a rollback is possible only until the last member is upgraded. It does not undo a completed upgrade.
    /// Set it only for an upgrade, because what needs the new protocol stays off meanwhile. Default: false.
    /// </summary>
    public bool AllowDowngrade { get; init; }

    /// <summary>
    /// The newest version of the program's logic that this build can apply, together with the earlier ones. The node
    /// offers this version to its cluster. Once every member with data offers a version, the leader makes it the
    /// <see cref="RaftNode{TResult}.ActiveVersion"/> through the log. That version never falls, and a node that offers
    /// less neither starts nor joins. To keep a rollback possible, deploy a new build with the old number first. Set it
    /// in code: an old build that read a newer number from its configuration would apply new entries by its old rules.
    /// A witness ignores this setting. Default: 0.
    /// </summary>
    public int ApplicationVersion { get; init; }

    /// <summary>
    /// The oldest version whose code this build still has; at most <see cref="ApplicationVersion"/>. The node stops
    /// with a <see cref="StorageException"/> before it would apply an entry of an older one. Call
    /// <see cref="RaftNode{TResult}.RetireVersionsBeforeAsync"/> before you deploy such a build. Default: 0.
    /// </summary>
    public int OldestApplicationVersion { get; init; }

    /// <summary>
    /// The least time between comparisons of the nodes' states (<see cref="IStateMachine{TResult}.CaptureDigest"/>).
    /// The actual interval is longer if the digest is expensive to compute. Zero disables periodic comparisons.
    /// Default: 10 seconds.
    /// </summary>
    public TimeSpan DigestInterval { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The endpoint to listen on. Default: the port of <see cref="Address"/>, on the IP address that its host resolves
    /// to. The exception is a host that is the machine's own name and resolves to a loopback address, as it does on
    /// Debian. The node then listens on all addresses.
    /// </summary>
    public IPEndPoint? Listen { get; init; }

    /// <summary>
    /// How long a call waits for a leader, and for its answer. More than 0 and at most 49 days; default 10 s.
    /// </summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The log growth in bytes that triggers a snapshot; at least 1. Nodes take snapshots one at a time, so the log may
    /// grow further while a node waits. Default: 64 MiB or 1.5 times the latest snapshot, whichever is more, so that a
    /// large state is not rewritten for a few changes.
    /// </summary>
    /// <remarks>
    /// Low disk space triggers a snapshot earlier. So do slow commands, once applying them has taken both five seconds
    /// and ten times as long as the latest snapshot. <see cref="long.MaxValue"/> turns off the rule for slow commands.
    /// </remarks>
    public long SnapshotInterval
    {
        get => _snapshotInterval ?? MinSnapshotInterval;
        init => _snapshotInterval = value;
    }

    /// <summary>
    /// The minimum pause between scrubs. In a scrub, the node re-reads its files at 1 MiB per second, and rewrites
    /// damaged files from memory. Scrubs take up at most a fifth of the time. Zero disables scrubbing. Default: 15 s.
    /// </summary>
    public TimeSpan ScrubInterval { get; init; } = DiskScrubber.DefaultInterval;

    /// <summary>
    /// The indexes of log entries to skip, for recovering from an entry on which the state machine fails
    /// (<see cref="RaftEntryFailedException.Index"/>). Stop all nodes, restart them with the same list, and keep the
    /// list for all later starts. Default: none.
    /// </summary>
    public IReadOnlyCollection<long> SkippedEntries { get; init; } = [];

    /// <summary>
    /// Settings of the algorithm. Unless they are set explicitly, <see cref="RaftOptions.MaxEntryBytes"/> is 16 MiB and
    /// <see cref="RaftOptions.MaxUncommittedBytes"/> 64 MiB. Election timeout and largest entry must be the same on all
    /// nodes. Once a process runs more than 16 nodes, an <see cref="RaftOptions.IdleHeartbeatInterval"/> of zero means
    /// two election timeouts; set it to the heartbeat interval to prevent that.
    /// </summary>
    public RaftOptions Raft
    {
        get;
        init => field = value?.WithDefaultLimits(DefaultMaxEntryBytes, DefaultMaxUncommittedBytes)!;
    } = new() { MaxEntryBytes = DefaultMaxEntryBytes, MaxUncommittedBytes = DefaultMaxUncommittedBytes };

    /// <summary>
    /// Enables mutual TLS. The certificate must name the host of <see cref="Address"/>. A node is both server and
    /// client. So if the certificate has an extended key usage extension, that extension must allow serverAuth and
    /// clientAuth. A node that listens beyond loopback needs either this or <see cref="TrustedNetwork"/>.
    /// </summary>
    public X509Certificate2? Certificate { get; init; }

    /// <summary>
    /// Intermediate certificates between <see cref="Certificate"/> and the authority, which are sent along with it.
    /// </summary>
    public X509Certificate2Collection? CertificateChain { get; init; }

    /// <summary>
    /// The authorities that are trusted to sign the other nodes' certificates. Required with <see cref="Certificate"/>.
    /// </summary>
    public X509Certificate2Collection? Authorities { get; init; }

    /// <summary>
    /// Lets a node without a <see cref="Certificate"/> listen beyond loopback. Anyone who reaches its port can then
    /// read and change the replicated state. Default: false.
    /// </summary>
    public bool TrustedNetwork { get; init; }

    /// <summary>The files that <see cref="Certificate"/> came from, unless it was replaced since.</summary>
    internal RenewableCertificate? CertificateFiles { get; init; }

    /// <summary>Receives the node's log messages. Default: none are written.</summary>
    public ILoggerFactory LoggerFactory { get; init; } = NullLoggerFactory.Instance;

    /// <summary>The default of <see cref="SnapshotInterval"/> while the state is small.</summary>
    internal long MinSnapshotInterval { get; init; } = 64 * 1024 * 1024;

    /// <summary>
    /// The clock for elections, timeouts, timers and entry timestamps, which a test may control. Default: a system
    /// clock that keeps running while the machine is suspended.
    /// </summary>
    public TimeProvider TimeProvider { get; init; } = Platform.Time;

    /// <summary>
    /// Carries the node's connections instead of its own TCP port. It cannot be combined with <see cref="Listen"/> or
    /// <see cref="Certificate"/>. Default: null, which means TCP.
    /// </summary>
    public RaftTransport? Transport { get; init; }

    /// <summary>Whether the node runs only to warm up the JIT compiler: see <see cref="JitWarmUp{TResult}"/>.</summary>
    internal bool IsWarmUp { get; init; }

    /// <summary>Whether the node has a <see cref="DeployCheck{TResult}"/>.</summary>
    internal bool ChecksDeploys { get; init; } = true;

    /// <summary>The major version of .NET, which a test may change.</summary>
    internal int Runtime { get; init; } = Environment.Version.Major;

    /// <summary>The version of .NET on which the operator lets the node replay its log without a check.</summary>
    internal string? AcceptedRuntime { get; init; } = Environment.GetEnvironmentVariable(AcceptedRuntimeVariable);

    /// <summary>Called with each entry that the state machine has got, and whether it has refused it.</summary>
    internal Action<LogEntry, bool>? EntryObserver { get; init; }

    /// <summary>
    /// Mixed into the digest version, so that a test's builds with different types of state are not compared although
    /// they share an assembly.
    /// </summary>
    internal long DigestSalt { get; init; }

    /// <summary>Whether a store runs each function a second time, so that a test notices its side effects.</summary>
    internal bool RunsFunctionsTwice { get; init; }

    /// <summary>
    /// The protocol up to which the node lets its cluster upgrade. It still speaks any that its cluster requires.
    /// </summary>
    internal int MaxProtocol => AllowDowngrade ? NodeCodec.OldestProtocol : NodeCodec.NewestProtocol;

    /// <summary>Where the files are; null for the system's disk.</summary>
    internal IDisk? Disk { get; init; }

    /// <summary>
    /// The log growth that triggers the next snapshot, given the size of the latest one (thesis, 5.1.2). Even if
    /// every entry adds to the state, snapshots then write less than two bytes for each byte of log.
    /// </summary>
    internal long IntervalAfter(long snapshotBytes) =>
        _snapshotInterval ?? Math.Max(MinSnapshotInterval, snapshotBytes / 2 * 3);

    /// <summary>The most that the log may grow while this node waits for its turn to take a snapshot.</summary>
    internal long MaxLogBytesAfter(long snapshotBytes) =>
        MaxIntervalsInLog * Math.Min(IntervalAfter(snapshotBytes), long.MaxValue / MaxIntervalsInLog);

    internal static string LogName => "raft.log";

    internal static string SnapshotName => "raft.snapshot";

    /// <exception cref="StorageException">The directory is in use, damaged, or cannot be used.</exception>
    internal ReplicaFiles OpenFiles() => new(Directory, LogName, SnapshotName, Disk);

    internal void Validate()
    {
        ArgumentException.ThrowIfNullOrEmpty(Directory);
        ArgumentNullException.ThrowIfNull(Members);
        ArgumentNullException.ThrowIfNull(LoggerFactory);
        ArgumentNullException.ThrowIfNull(TimeProvider);
        ArgumentNullException.ThrowIfNull(ClusterName);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(ClusterName.Length, MaxClusterNameLength, nameof(ClusterName));
        ValidateAddress();
        foreach (string member in Members)
            SplitAddress(member, nameof(Members));

        ValidateMembership();
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(Timeout, TimeSpan.Zero, nameof(Timeout));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Timeout, MaxTimeout, nameof(Timeout));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(SnapshotInterval, nameof(SnapshotInterval));
        ArgumentOutOfRangeException.ThrowIfLessThan(ScrubInterval, TimeSpan.Zero, nameof(ScrubInterval));
        ArgumentOutOfRangeException.ThrowIfLessThan(DigestInterval, TimeSpan.Zero, nameof(DigestInterval));
        ArgumentOutOfRangeException.ThrowIfNegative(ApplicationVersion, nameof(ApplicationVersion));
        ArgumentOutOfRangeException.ThrowIfNegative(OldestApplicationVersion, nameof(OldestApplicationVersion));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(
            OldestApplicationVersion, ApplicationVersion, nameof(OldestApplicationVersion));
        ArgumentNullException.ThrowIfNull(SkippedEntries);
        ArgumentNullException.ThrowIfNull(Raft);
        ValidateRaft(Raft);
        if (Transport is not null && (Listen is not null || Certificate is not null))
        {
            throw new ArgumentException(
                $"{nameof(Listen)} and {nameof(Certificate)} apply only to TCP. A {nameof(Transport)} does its own "
                + "listening, authentication and encryption.", nameof(Transport));
        }

        if (IsTlsIncomplete())
        {
            throw new ArgumentException(
                $"TLS needs {nameof(Certificate)}, with its private key, and {nameof(Authorities)}.",
                nameof(Certificate));
        }
    }

    private bool IsTlsIncomplete()
    {
        if (Certificate is null)
            return Authorities is not null || CertificateChain is not null;

        return Authorities is not { Count: > 0 } || !Certificate.HasPrivateKey;
    }

    /// <summary>Refuses a wildcard host if the endpoint to listen on would have to be resolved from it.</summary>
    private void ValidateAddress()
    {
        (string host, int port) = SplitAddress(Address, nameof(Address));
        bool isWildcard = host is "*" or "+" || (IPAddress.TryParse(host, out IPAddress? ip)
            && (ip.Equals(IPAddress.Any) || ip.Equals(IPAddress.IPv6Any)));
        if (isWildcard && Listen is null && Transport is null)
        {
            throw new ArgumentException(
                $"Other nodes cannot connect to '{Address}'. Set {nameof(Address)} to this machine's name or IP "
                + $"address. To listen on all interfaces, also set {nameof(Listen)} to 0.0.0.0:{port}.",
                nameof(Address));
        }
    }

    private void ValidateMembership()
    {
        if (PreferredLeader is not null)
            SplitAddress(PreferredLeader, nameof(PreferredLeader));

        ArgumentOutOfRangeException.ThrowIfLessThan(RemoveDeadAfter, TimeSpan.Zero, nameof(RemoveDeadAfter));
        if (!Enum.IsDefined(Role))
            throw new ArgumentOutOfRangeException(nameof(Role), Role, "Unknown role.");

        if (Role != MemberRole.Voter && (Members.Count == 0 || Members.Any(other => HostPort.AreSame(other, Address))))
        {
            throw new ArgumentException(
                $"A {Role} only joins: {nameof(Members)} must list other nodes, and not its own address.",
                nameof(Members));
        }
    }

    private static void ValidateRaft(RaftOptions raft)
    {
        raft.Validate();
        ArgumentOutOfRangeException.ThrowIfGreaterThan(raft.MaxEntryBytes, LargestEntry, nameof(raft.MaxEntryBytes));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(
            raft.MaxAppendBytes, LargestEntry / 2, nameof(raft.MaxAppendBytes));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(
            raft.MaxSnapshotChunkBytes, LargestEntry / 2, nameof(raft.MaxSnapshotChunkBytes));
        ArgumentOutOfRangeException.ThrowIfZero(raft.MaxUnappliedBytes, nameof(raft.MaxUnappliedBytes));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(raft.ElectionTimeout, MaxInterval, nameof(raft.ElectionTimeout));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(raft.TransferTimeout, MaxTimeout, nameof(raft.TransferTimeout));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(
            raft.IdleHeartbeatInterval, MaxTimeout, nameof(raft.IdleHeartbeatInterval));
        if (raft.HeartbeatInterval >= raft.ElectionTimeout)
        {
            throw new ArgumentException(
                $"{nameof(raft.HeartbeatInterval)} ({raft.HeartbeatInterval}) must be shorter than "
                + $"{nameof(raft.ElectionTimeout)} ({raft.ElectionTimeout}), or an idle cluster keeps electing.");
        }
    }

    internal static (string Host, int Port) SplitAddress(string address, string option)
    {
        int colon = address?.LastIndexOf(':') ?? -1;
        bool hasHost = colon > 0 && !address.AsSpan(0, colon).ContainsAny(" \t\r\n");
        if (hasHost && int.TryParse(address.AsSpan(colon + 1), out int port) && port is > 0 and <= IPEndPoint.MaxPort)
            return (address![..colon].Trim('[', ']'), port);
        throw new ArgumentException($"'{address}' is not an address of the form host:port.", option);
    }
}
