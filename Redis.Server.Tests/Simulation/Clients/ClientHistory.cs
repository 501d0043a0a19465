using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Tests.Simulation;

/// <summary>Everything that was sent and received on one connection of a generated client.</summary>
internal sealed class ClientHistory
{
    private readonly Func<SimulatedNode, Moment> _now;
    private int _answered;

    public ClientHistory(string name, SimulatedNode node, SimulatedProxy? proxy, Func<SimulatedNode, Moment> now)
    {
        (Name, Node, Proxy, _now) = (name, proxy?.Machine ?? node, proxy, now);
        Connection = Node.Connect();
        Connection.Received = OnReceived;
        Node? server = proxy is null ? node.Server : null;
        Connection.Ended = () =>
        {
            ClosedAt = Now.Time;
            HasEndedWithNode = proxy is null
                && (node is not { IsUp: true, IsStopping: false } || node.Server != server);
            End = Now;
        };
    }

    /// <summary>The first letter is its role in <see cref="Workload"/>.</summary>
    public string Name { get; }

    /// <summary>Its node, or the machine of its proxy.</summary>
    public SimulatedNode Node { get; }

    public SimulatedProxy? Proxy { get; }

    public Moment Now => _now(Node);

    /// <summary>When its node read the end of its connection; null if it has not, or a proxy is between them.</summary>
    public TimeSpan? DepartureReadAt => Proxy is null ? Connection.Socket?.Peer.EndReadAt : null;

    public SimulatedClient Connection { get; }

    public List<Operation> Operations { get; } = [];

    /// <summary>The oldest request without a reply.</summary>
    public Operation? Pending => _answered < Operations.Count ? Operations[_answered] : null;

    public TimeSpan? ClosedAt { get; private set; }

    /// <summary>Whether the client closed the connection, rather than its node.</summary>
    public bool HasLeft { get; private set; }

    /// <summary>Whether the connection ended because its node did.</summary>
    public bool HasEndedWithNode { get; private set; }

    /// <summary>When it saw that its node had ended the connection.</summary>
    public Moment? End { get; private set; }

    /// <summary>When the node's side ended. A client that does not read sees that later.</summary>
    public TimeSpan EndedAt => Connection.Socket?.Peer.EndSentAt ?? ClosedAt ?? TimeSpan.MaxValue;

    public Operation? LastAnswered => Operations.ElementAtOrDefault(_answered - 1);

    public IEnumerable<Operation> Unanswered => Operations.Skip(_answered);

    /// <summary>The request at which its node stood. It may be a later one if a reset has discarded replies.</summary>
    public IEnumerable<Operation> Awaited => Unanswered.Take(Connection.WasReset ? int.MaxValue : 1);

    /// <summary>Whether an operator has named it in CLIENT KILL.</summary>
    public bool MayBeKilled { get; set; }

    /// <summary>Whether an operator has named it in CLIENT UNBLOCK.</summary>
    public bool MayBeUnblocked { get; set; }

    /// <summary>Whether it can do nothing without a login, and so leaves if that fails.</summary>
    public bool NeedsLogin { get; init; }

    public bool IsReadingPaused { get; private set; }

    /// <summary>When its last pause in reading ended.</summary>
    public TimeSpan? ResumedAt { get; private set; }

    /// <summary>The last moment at which it received a reply, or could not have received one.</summary>
    public TimeSpan ProgressAt { get; set; }

    /// <summary>The request with which it has subscribed to the news, once that is confirmed.</summary>
    public Operation? Subscription { get; private set; }

    /// <summary>The messages of its subscription.</summary>
    public List<string> Messages { get; } = [];

    /// <summary>The messages of other channels.</summary>
    public HashSet<string> OtherMessages { get; } = [];

    /// <summary>The GET of each key that it has cached and for which no invalidation has arrived.</summary>
    public Dictionary<string, Operation> Cached { get; } = [];

    /// <summary>Whether a request is a pop or a script that may contain one, or an EXEC with either.</summary>
    public bool Pops(Operation request) => request.MayPop || request.MayPopInScript || (request.Name == "exec"
        && Operations.TakeWhile(earlier => earlier != request).Reverse().TakeWhile(queued => queued.Name != "exec")
            .Any(queued => queued.MayPop || queued.MayPopInScript));

    /// <summary>Whether its proxy has dropped the link to its node within a period.</summary>
    public bool WasMoved(TimeSpan from, TimeSpan to) =>
        Proxy?.MovesOf(Connection).Any(at => at >= from && at <= to) == true;

    public void PauseReading(bool isPaused)
    {
        ResumedAt = IsReadingPaused && End is null ? Now.Time : ResumedAt;
        IsReadingPaused = isPaused;
        ProgressAt = Now.Time;
        Connection.PauseReading(isPaused);
    }

    public void Close()
    {
        HasLeft |= ClosedAt is null;
        ClosedAt ??= Now.Time;
        Connection.Dispose();
    }

    private void OnReceived(Reply reply)
    {
        if (reply.Kind == '>' && reply.Elements[0].AsString == "invalidate")
        {
            if (reply.Elements[1].IsNull)
                Cached.Clear();

            foreach (Reply key in reply.Elements[1].Elements)
                Cached.Remove(key.AsString);
        }
        else if (Name[0] == Workload.Subscriber
            && reply.Elements is [{ AsString: "message" or "pmessage" or "smessage" }, Reply topic, .., Reply message])
        {
            if (topic.AsString == "news")
                Messages.Add(message.AsString);
            else
                OtherMessages.Add(message.AsString);
        }
        else if (Exemptions.ClientTakenForNode(this, reply))
        {
            Close(); // as after a failed login
        }
        else
        {
            Operation operation = Pending
                ?? throw new SimulationException("extra reply", $"{Name}@n{Node.Id} received {reply} for no request");
            _answered++;
            (operation.Reply, operation.Answered) = (reply, Now);
            ProgressAt = operation.Answered.Time;
            operation.MetBusyNode = Node.Past.Sources.Append(Node).Any(node => node.BusyAt >= operation.Sent.Time);
            operation.MayBeCutShort = reply.IsNull && operation.Command?.Has(CommandFlags.Blocking) == true
                && Proxy is null && (MayBeUnblocked || Node.IsStopping || !Node.IsUp);
            if (Name[0] == Workload.Subscriber && reply.Elements is [_, { AsString: "news" }, _])
                Subscription = operation;

            if (Name[0] == Workload.Tracker && operation.Name == "get" && reply.Kind != '-')
                Cached[Encoding.Latin1.GetString(operation.Request.Args[1])] = operation;

            // Nor can a client cache without tracking.
            bool isNeeded =
                operation.Name == "auth" ? NeedsLogin : Name[0] == Workload.Tracker && operation.Name != "get";
            if (isNeeded && reply.Kind == '-')
                Close();
        }
    }
}
