using System.Text;

namespace Redis.Server.Proxy;

/// <summary>
/// Handles what a node sends by itself, and knows enough to continue a subscriber at another node: the subscriptions
/// that were confirmed, and the position before which it has all messages and after which it has none.
/// </summary>
/// <remarks>A node sends a position after each batch of messages, so these are held back until it arrives.</remarks>
internal sealed class ProxiedSubscriptions(CallQueue calls, ILink client)
{
    // A longer batch is passed on as it arrives. Its subscriber cannot move before the next position.
    private const int MaxHeldBytes = 4 * 1024 * 1024;

    // Its messages come from the tracking of one node, which names this connection by its id.
    private const string InvalidationChannel = "__redis__:invalidate";

    private static readonly string[] Commands = ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"];

    private readonly HashSet<string>?[] _names = new HashSet<string>?[Commands.Length];
    private readonly ByteQueue _held = new();
    private byte[] _position = [];
    private int _positionLength; // 0 if the client is at no known position
    private int _wanted; // the names in the oldest unanswered call
    private int _passedOn; // the confirmations of that call that the client has, from any link
    private bool _hasGap;

    /// <summary>Whether it gets pushes that no other node could continue.</summary>
    public bool IsUnmovable { get; set; }

    public bool IsMonitor { get; set; }

    public bool IsSubscribed => Array.Exists(_names, static names => names?.Count > 0);

    /// <summary>Whether the client would miss something if its node were replaced now.</summary>
    public bool IsBoundToNode => IsMonitor || IsUnmovable || _hasGap
        || (IsSubscribed && (_positionLength == 0 || _names[0]?.Contains(InvalidationChannel) == true));

    private LinkState Link => calls.Link;

    /// <summary>Whether the call whose reply is due changes subscriptions.</summary>
    private bool AwaitsConfirmation => calls.Answered < calls.Sent && calls.NextAdded is null
        && calls[calls.Answered] is { Verb: Verb.Subscription, IsQueued: false };

    private bool AwaitsResumption =>
        Link.Added.Count > 0 && Link.Added.Any(static added => added.Purpose == Purpose.Resumption);

    public void Clear()
    {
        Array.Clear(_names);
        IsMonitor = IsUnmovable = false;
        _positionLength = _passedOn = 0;
    }

    /// <summary>The next node will replay the messages that are held.</summary>
    public void OnLinkEnded()
    {
        if (IsBoundToNode)
        {
            ReleaseMessages();
            Clear();
        }

        _held.ConsumeUpTo(_held.End);
    }

    /// <summary>Messages are missing, so the client gets no later ones either.</summary>
    public void OnGap() => _hasGap = true;

    /// <summary>The oldest call has its reply.</summary>
    public void OnAnswered() => Link.Confirmations = _passedOn = 0;

    /// <summary>Begins to resume the confirmed subscriptions. The caller ends that with a plain RAFT.RESUME.</summary>
    public void Restore(ILink node)
    {
        string position = Encoding.ASCII.GetString(_position, 0, _positionLength);
        node.Send(Frames.Request(ProxyProtocol.ResumeCommand, position));
        calls.Expect(Purpose.Resumption);
        foreach ((int kind, HashSet<string>? names) in _names.Index())
        {
            if (names is not { Count: > 0 })
                continue;

            // With several groups, the channels of one SSUBSCRIBE must be in one slot.
            foreach (string[] part in names.Chunk(Commands[kind] == "SSUBSCRIBE" ? 1 : names.Count))
            {
                node.SendArrayHeader(1 + part.Length);
                node.SendWords(part.Prepend(Commands[kind]));
                calls.Expect(Purpose.Resubscription, part.Length);
            }
        }
    }

    /// <summary>
    /// Keeps a frame for later, and returns whether it has. A subscription that is made while its link resumes has no
    /// position until that ends. If the client had its confirmation before, another move would have to close it.
    /// </summary>
    public bool TryPostpone(ReadOnlySpan<byte> frame, int protocol)
    {
        if (Link.Postponed is null && !IsEarlyConfirmation(frame, protocol))
            return false;

        bool endsResumption = frame.StartsWith(ProxyProtocol.PositionPrefix) || Frames.IsError(frame);
        if (endsResumption || Link.PostponedBytes + frame.Length > MaxHeldBytes)
            return false;

        (Link.Postponed ??= []).Add(frame.ToArray());
        Link.PostponedBytes += frame.Length;
        return true;
    }

    /// <summary>Takes a position or a message; false for any other frame.</summary>
    public bool TryTakeMessage(ReadOnlySpan<byte> frame, int protocol)
    {
        if (frame.StartsWith(ProxyProtocol.PositionPrefix))
        {
            OnPosition(frame[ProxyProtocol.PositionPrefix.Length..^2]);
            return true;
        }

        if (!KindOfPush(frame, protocol).EndsWith("message"u8))
            return false;

        if (!_hasGap)
            _held.Append(frame, announced: 0);

        if (_held.Length > MaxHeldBytes || IsBoundToNode)
            ReleaseMessages();

        return true;
    }

    /// <summary>
    /// Takes a confirmation that is not for the client: one of a restored subscription, or one that it has got from the
    /// last node. Returns false for any other frame.
    /// </summary>
    public bool TryTakeRepetition(ReadOnlySpan<byte> frame, int protocol)
    {
        if (!KindOfPush(frame, protocol).EndsWith("subscribe"u8))
            return false;

        if (calls.NextAdded is { Purpose: Purpose.Resubscription, Subject: var count })
        {
            if (++Link.Confirmations == count)
            {
                Link.Confirmations = 0;
                Link.Added.Dequeue();
            }

            return true;
        }

        bool isRepeated = Link.Confirmations < _passedOn && AwaitsConfirmation;
        Link.Confirmations += isRepeated ? 1 : 0;
        return isRepeated;
    }

    /// <summary>Whether a frame is no reply. Of a call's confirmations, only the last is its reply.</summary>
    public bool IsPush(ReadOnlySpan<byte> frame, int protocol)
    {
        if (frame[0] == '+')
            return IsMonitor && char.IsAsciiDigit((char)frame[1]);

        ReadOnlySpan<byte> kind = KindOfPush(frame, protocol);
        if (!kind.EndsWith("subscribe"u8))
            return frame[0] == '>';

        int left = Apply(kind, frame);
        if (!AwaitsConfirmation || !Ascii.Equals(kind, calls[calls.Answered].Row.Name))
            return true;

        // While it resumes, a node sends no position, and the last one is too early for a new subscription.
        if (AwaitsResumption)
            _positionLength = 0;

        if (_wanted == 0 || Link.Confirmations == 0)
            _wanted = calls.ArgsOf(calls[calls.Answered]).Count - 1;

        // Without names, the command ends all subscriptions of its kind.
        if (_wanted == 0)
            return left > 0;

        _passedOn = ++Link.Confirmations;
        return Link.Confirmations < _wanted;
    }

    /// <summary>The last RAFT.RESUME must have been sent, or it might wait for this very reply.</summary>
    private bool IsEarlyConfirmation(ReadOnlySpan<byte> frame, int protocol) =>
        AwaitsConfirmation && AwaitsResumption && !Link.IsResuming
        && KindOfPush(frame, protocol).EndsWith("subscribe"u8);

    /// <summary>The first word of a push; empty for a reply.</summary>
    private ReadOnlySpan<byte> KindOfPush(ReadOnlySpan<byte> frame, int protocol)
    {
        bool isPush = frame[0] == '>' || (frame[0] == '*' && protocol == 2 && (IsSubscribed || AwaitsConfirmation));
        return isPush ? Frames.StringAt(frame[Frames.HeaderLength(frame)..]) : [];
    }

    /// <summary>Records a confirmation, and returns the number of subscriptions of its kind.</summary>
    private int Apply(ReadOnlySpan<byte> kind, ReadOnlySpan<byte> frame)
    {
        int index = kind switch
        {
            [(byte)'p', ..] => 1,
            [(byte)'s', (byte)'s', ..] or [(byte)'s', (byte)'u', (byte)'n', ..] => 2,
            _ => 0,
        };
        ReadOnlySpan<byte> elements = frame[Frames.HeaderLength(frame)..];
        string name = Encoding.Latin1.GetString(Frames.StringAt(elements[default(ReplyScanner).Scan(elements)..]));
        HashSet<string> names = _names[index] ??= new HashSet<string>(StringComparer.Ordinal);
        _ = kind.EndsWith("unsubscribe"u8) ? names.Remove(name) : names.Add(name);
        return names.Count;
    }

    private void OnPosition(ReadOnlySpan<byte> position)
    {
        // A refused call that reads an earlier state is sent again, and later messages must not overtake it.
        if (calls.Delivered <= Link.ResumesAfter && calls.HeldRefusal is not null)
            return;

        ReleaseMessages();
        if (position.Length > _position.Length)
            _position = new byte[2 * position.Length];

        position.CopyTo(_position);
        _positionLength = position.Length;
    }

    private void ReleaseMessages()
    {
        if (_held.Length == 0)
            return;

        client.Send(_held.From(_held.Start));
        _held.ConsumeUpTo(_held.End);
        _positionLength = 0;
    }
}
