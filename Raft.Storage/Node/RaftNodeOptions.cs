using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;

namespace Raft.Storage;

/// <summary>Settings of a <see cref="RaftNode{TResult}"/>.</summary>
public sealed record RaftNodeOptions
{
    private const long LargestEntry = 1L << 30; // what fits into a frame

    private readonly long? _snapshotInterval;

    /// <summary>Where it keeps its files: a directory of its own, made where it is missing.</summary>
    public required string Directory { get; init; }

    /// <summary>
    /// Where the others reach it, as host:port. It may be another one at the next start: the cluster notes it, if a member
    /// is where this node knew it, or where <see cref="Members"/> says.
    /// </summary>
    public required string Address { get; init; }

    /// <summary>
    /// Only asked while <see cref="Directory"/> is empty. For a new cluster: the addresses of all nodes that begin it,
    /// the same on each of them, and all have to be up once. For a node that joins: addresses of members, without its
    /// own. Empty, the default: a cluster of this node alone.
    /// </summary>
    public IReadOnlyList<string> Members { get; init; } = [];

    /// <summary>
    /// Where it listens. Default: at the port of <see cref="Address"/>, on the network address that its host stands
    /// for.
    /// </summary>
    public IPEndPoint? Listen { get; init; }

    /// <summary>How long a call waits for a leader, and for its answer. More than 0, default 10 s.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Bytes that the log grows by until a snapshot replaces it. The nodes save theirs one after the other, so it can
    /// be more for a while; where the disk is small it is less. 1 or more. Unless it is set: 64 MiB, or a quarter of the
    /// latest snapshot if that is more, so that a large state is not written again and again for a few changes.
    /// </summary>
    public long SnapshotInterval
    {
        get => _snapshotInterval ?? LeastInterval;
        init => _snapshotInterval = value;
    }

    /// <summary>
    /// Entries that the state machine does not get, by <see cref="RaftEntryFailedException.Index"/>: it cannot apply
    /// them. Stop all nodes and start them with the same list, and keep it. Default: none.
    /// </summary>
    public IReadOnlyCollection<long> PassedOver { get; init; } = [];

    /// <summary>
    /// Settings of the algorithm. Default: those of <see cref="RaftOptions"/>, but for entries of at most 16 MiB, and
    /// 64 MiB that may wait to be committed. Election timeout and largest entry are the same on all nodes.
    /// </summary>
    public RaftOptions Raft { get; init; } =
        new() { MaxEntryBytes = 16 * 1024 * 1024, MaxUncommittedBytes = 64 * 1024 * 1024 };

    /// <summary>
    /// With it nodes talk by TLS: it is shown to the others and has to name the host of <see cref="Address"/>. Without
    /// it everybody who reaches the port can read and change what is replicated.
    /// </summary>
    public X509Certificate2? Certificate { get; init; }

    /// <summary>
    /// Who has to have signed the certificates of the other nodes. Needed with <see cref="Certificate"/>.
    /// </summary>
    public X509Certificate2Collection? Authorities { get; init; }

    /// <summary>Hears what an operator wants to know. Default: nobody.</summary>
    public ILoggerFactory LoggerFactory { get; init; } = NullLoggerFactory.Instance;

    /// <summary>The default of <see cref="SnapshotInterval"/> while the state is small.</summary>
    internal long LeastInterval { get; init; } = 64 * 1024 * 1024;

    /// <summary>
    /// The time by which elections are held, calls wait and entries are stamped. A test may drive it. Default: the
    /// system's, which goes on while the machine sleeps.
    /// </summary>
    public TimeProvider TimeProvider { get; init; } = BootClock.Instance;

    /// <summary>Connects it; null: TCP.</summary>
    internal INodeTransport? Transport { get; init; }

    /// <summary>Draws election timeouts.</summary>
    internal Random Random { get; init; } = new();

    /// <summary>False for a simulator, which runs everything itself.</summary>
    internal bool HasThreads { get; init; } = true;

    /// <summary>Whether it runs for the compiler's sake alone: see <see cref="Rehearsal{TResult}"/>.</summary>
    internal bool IsRehearsal { get; init; }

    /// <summary>What it says to others: an earlier release, for a test.</summary>
    internal int Version { get; init; } = NodeCodec.Version;

    /// <summary>Where the files are; null for the system's disk.</summary>
    internal IDisk? Disk { get; init; }

    /// <summary>
    /// Bytes that the log grows by behind a snapshot of some size (thesis, 5.1.2). With all of that size less was
    /// written, but pauses were longer.
    /// </summary>
    internal long IntervalAfter(long snapshot) => _snapshotInterval ?? Math.Max(LeastInterval, snapshot / 4);

    /// <summary>Bytes that the log may have behind it while this node waits for its turn to save the next one.</summary>
    internal long MostLogAfter(long snapshot) => 10 * Math.Min(IntervalAfter(snapshot), long.MaxValue / 10);

    /// <exception cref="StorageException">The directory is in use, damaged, or cannot be used.</exception>
    internal MemberFiles OpenFiles() => new(Directory, "raft.log", "raft.snapshot", Disk);

    internal void Validate()
    {
        ArgumentException.ThrowIfNullOrEmpty(Directory);
        SplitAddress(Address, nameof(Address));
        foreach (string member in Members)
            SplitAddress(member, nameof(Members));

        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(Timeout, TimeSpan.Zero, nameof(Timeout));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(SnapshotInterval, nameof(SnapshotInterval));
        ArgumentNullException.ThrowIfNull(PassedOver);
        ArgumentNullException.ThrowIfNull(Raft);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Raft.MaxEntryBytes, LargestEntry, nameof(Raft.MaxEntryBytes));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(
            Raft.MaxAppendBytes, LargestEntry / 2, nameof(Raft.MaxAppendBytes));

        if (Certificate is null != Authorities is null || Certificate is { HasPrivateKey: false })
        {
            throw new ArgumentException(
                $"TLS needs {nameof(Certificate)}, with its private key, and {nameof(Authorities)}.",
                nameof(Certificate));
        }
    }

    internal static (string Host, int Port) SplitAddress(string address, string option)
    {
        int colon = address?.LastIndexOf(':') ?? -1;
        return colon > 0 && int.TryParse(
            address.AsSpan(colon + 1), out int port) && port is > 0 and <= IPEndPoint.MaxPort
            ? (address![..colon].Trim('[', ']'), port)
            : throw new ArgumentException($"'{address}' is not an address of the form host:port.", option);
    }
}
