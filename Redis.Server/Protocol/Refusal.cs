using System.Text;

namespace Redis.Server.Protocol;

/// <summary>What the receiver of a <see cref="Refusal"/> may conclude from it.</summary>
[Flags]
internal enum RefusalTraits
{
    None = 0,

    /// <summary>The request had no effect, and a node that has relayed it sends it again.</summary>
    Retryable = 1 << 0,

    /// <summary>Later requests to the same node may be refused too, whatever their keys.</summary>
    WholeNode = 1 << 1,

    /// <summary>The node cannot serve at present, so relayed requests go to another node of its group.</summary>
    NodeUnavailable = 1 << 2,

    /// <summary>The node does not lead, or is not ready. Whoever looks for the leader tries elsewhere.</summary>
    NotLeader = 1 << 3,

    /// <summary>
    /// A retry may succeed, so the reply is not stored for an idempotency token. This trait affects replicated state,
    /// so changing which refusals have it needs a new group version.
    /// </summary>
    Transient = 1 << 4,

    /// <summary>The text ends with a hash slot and an address.</summary>
    Redirects = 1 << 5,
}

/// <summary>
/// An error reply that says why a request was not served here or now. Within a node, a refusal is passed as this
/// object. One that arrives as a reply is recognized by <see cref="Parse(ReadOnlySpan{byte})"/>, from its first words.
/// Other releases rely on those words too, so they must not change.
/// </summary>
/// <remarks>
/// The rest of a text is an interface as well: the proxy, and applications that retry by themselves, tell a refusal
/// from a script's own error by the words that follow.
/// </remarks>
internal sealed class Refusal
{
    public const string UnconfirmedLoginText =
        "This node cannot confirm your login until it has caught up with a leader";

    private const RefusalTraits Temporary = RefusalTraits.Transient | RefusalTraits.NotLeader;
    private const RefusalTraits Resend = RefusalTraits.Retryable | RefusalTraits.WholeNode;
    private const RefusalTraits Unavailable = Resend | RefusalTraits.NodeUnavailable;

    // The arguments are the prefix by which a reply is recognized, the traits, and the rest of the text. A prefix that
    // ends with \r matches only a reply whose text ends there: a bare TRYAGAIN is KeysMigrating, not Overloaded. After
    // InDoubt, the outcome is unknown.
    public static readonly Refusal Moved = new("MOVED ", Temporary | Resend | RefusalTraits.Redirects);
    public static readonly Refusal Ask =
        new("ASK ", RefusalTraits.Transient | RefusalTraits.Retryable | RefusalTraits.Redirects);
    public static readonly Refusal KeysMigrating = new("TRYAGAIN\r", Temporary | RefusalTraits.Retryable);
    public static readonly Refusal Rerouted =
        new("TRYAGAIN The slots have changed since the request was sent\r", Temporary | RefusalTraits.Retryable);
    public static readonly Refusal Transferring =
        new("TRYAGAIN Leadership ", Temporary | Resend, "is being transferred");
    public static readonly Refusal Overloaded = new("TRYAGAIN ", Temporary, "Too many writes wait to be committed");
    public static readonly Refusal NoLeader = new("CLUSTERDOWN No raft leader\r", Temporary | Unavailable);
    public static readonly Refusal NoCoordinator = new("CLUSTERDOWN The coordinator ", Temporary | Unavailable,
        "of the shard groups cannot be reached: see RAFT.SHARDGROUP COORDINATOR");
    public static readonly Refusal SlotNotServed = new("CLUSTERDOWN ", Temporary, "Hash slot is not served");
    public static readonly Refusal NotRelayed = new("NOTLEADER ", Temporary | Unavailable, "Failed to proxy command");
    public static readonly Refusal NotLeader = new("ERR not leader\r", RefusalTraits.NotLeader);
    public static readonly Refusal Loading = new("LOADING ", Temporary | Unavailable, "Raft module is loading data");
    public static readonly Refusal Held = new("HELD This node ", RefusalTraits.NotLeader | Unavailable, "is held");
    public static readonly Refusal NoCluster = new("NOCLUSTER ", Unavailable, "No Raft Cluster");
    public static readonly Refusal Joining = new("NOCLUSTER ", Unavailable, "No Raft Cluster (joining now)");
    public static readonly Refusal InDoubt = new("TIMEOUT ", RefusalTraits.Transient, "not committed yet");
    public static readonly Refusal LogNotReplayed = Loading.With("This node has not applied its log since it started");
    public static readonly Refusal UnconfirmedLogin = SlotNotServed.With(UnconfirmedLoginText);
    public static readonly Refusal NoQuorum = InDoubt.With("no quorum for read");
    public static readonly Refusal NoReply = InDoubt.With("no reply from leader");
    public static readonly Refusal Busy = new("BUSY ", RefusalTraits.Transient);
    public static readonly Refusal NoSharding = Final("ERR RedisRaft sharding not enabled");
    public static readonly Refusal TooLarge = Final("ERR Command is too large for a log entry");

    // Parse takes the first row that matches, so a prefix must precede any shorter one that it begins with. The codes
    // at the end are listed to mark other errors as Transient. Each gets two rows: one for the code with a text, and
    // one for the code alone, which a script can return.
    private static readonly Refusal[] Table =
    [
        Moved, Ask, KeysMigrating, Rerouted, Transferring, Overloaded, NoLeader, NoCoordinator, SlotNotServed,
        NotRelayed, NotLeader, Loading, Held, NoCluster, InDoubt,
        .. new[]
        {
            "MOVED", "ASK", "CLUSTERDOWN", "CROSSSLOT", "OOM", "READONLY", "NOPERM", "NOAUTH", "BUSY", "LOADING",
            "MASTERDOWN", "MISCONF", "NOREPLICAS", "NOSCRIPT", "UNBLOCKED", "TIMEOUT", "NOTLEADER",
        }.SelectMany(code => new[] { code + " ", code + "\r" })
            .Select(prefix => new Refusal(prefix, RefusalTraits.Transient)),
    ];

    private readonly string _prefix;
    private readonly RefusalTraits _traits;

    private Refusal(string prefix, RefusalTraits traits, string rest = "")
    {
        _prefix = prefix;
        _traits = traits;
        Text = prefix.TrimEnd('\r') + rest;
        Reply = Encoding.Latin1.GetBytes($"-{Text}\r\n");
    }

    public string Text { get; }

    /// <summary>The text as a RESP error.</summary>
    public byte[] Reply { get; }

    /// <summary>The address in MOVED or ASK; otherwise null.</summary>
    public string? Address => Has(RefusalTraits.Redirects) ? Text[(Text.LastIndexOf(' ') + 1)..] : null;

    /// <summary>Whether the cause is the state of the node, so that the same request may succeed later.</summary>
    public bool IsAboutNode => Has(RefusalTraits.WholeNode) || Is(Overloaded) || Is(InDoubt);

    /// <summary>Whether the cause may be a slot that is moving, or has moved.</summary>
    public bool IsAboutSlot => Has(RefusalTraits.Redirects) || this == KeysMigrating || this == Rerouted;

    /// <summary>A refusal that nobody retries.</summary>
    public static Refusal Final(string text) => new(text, RefusalTraits.None);

    /// <summary>
    /// Finds the kind of refusal in a RESP reply; null if there is none. The result has the standard text of its kind,
    /// except that a redirection keeps the reply's slot and address.
    /// </summary>
    public static Refusal? Parse(ReadOnlySpan<byte> reply)
    {
        if (reply is not [(byte)'-', ..])
            return null;

        foreach (Refusal kind in Table)
        {
            int length = 1 + kind._prefix.Length;
            if (reply.StartsWith(kind.Reply.AsSpan(0, length)))
            {
                return !kind.Has(RefusalTraits.Redirects) ? kind
                    : new Refusal(kind._prefix, kind._traits, Encoding.Latin1.GetString(reply[length..]).TrimEnd());
            }
        }

        return null;
    }

    /// <summary>
    /// Like Parse, for a reply from another shard group. A script can return its own TRYAGAIN or TIMEOUT error, so
    /// those two count as refusals only if the whole text matches.
    /// </summary>
    public static Refusal? ParseRelayed(ReadOnlySpan<byte> reply)
    {
        Refusal? kind = Parse(reply);
        bool isAmbiguous = kind == Overloaded || kind == InDoubt;
        if (!isAmbiguous)
            return kind;
        bool isKnownText =
            reply.StartsWith(kind!.Reply) || reply.StartsWith(NoQuorum.Reply) || reply.StartsWith(NoReply.Reply);
        return isKnownText ? kind : null;
    }

    public bool Has(RefusalTraits traits) => (_traits & traits) == traits;

    /// <summary>Whether both are of one kind, whatever their slots and addresses.</summary>
    public bool Is(Refusal kind) => _prefix == kind._prefix;

    /// <summary>A refusal of the same kind, with another text after its first words.</summary>
    public Refusal With(string rest) => new(_prefix, _traits, rest);

    /// <summary>Makes a redirection from <see cref="Moved"/> or <see cref="Ask"/>.</summary>
    public Refusal To(int slot, string address) => new(_prefix, _traits, $"{slot} {address}");

    /// <summary>The same redirection with another address.</summary>
    public Refusal To(string address) => new(_prefix, _traits, Text[_prefix.Length..^Address!.Length] + address);
}
