using Raft.Core;

namespace Redis.Server;

/// <summary>How far the read at the head of a stream is in <see cref="RepeatedReads"/>.</summary>
internal enum ReadRepetition : byte
{
    /// <summary>It has not asked for an entry.</summary>
    None,

    /// <summary>It waits for the entry.</summary>
    Waiting,

    /// <summary>It runs for the last time: by cluster time alone, and without asking for another entry.</summary>
    Last,
}

/// <summary>
/// Reads that wait for a log entry and then run again. A read that meets a key which has expired by the leader's clock,
/// but not by cluster time, waits for a tick. One that has a result to keep (the estimate of PFCOUNT, the script of
/// EVAL_RO) is proposed as an entry itself. Apply thread only.
/// </summary>
/// <remarks>
/// A read waits once, whatever becomes of its entry. It is confirmed already, so the state at cluster time is a correct
/// answer too, and no read can keep appending entries.
/// </remarks>
internal sealed class RepeatedReads(IApplicationHost host, RequestAnswers answers)
{
    // A tick that is under way may be older than these reads, so they share the next one.
    private readonly List<(RequestStream Stream, long Number)> _forNextTick = [];
    private bool _isTickUnderWay;

    /// <summary>
    /// Lets the read at the head of the stream wait for an entry with <paramref name="read"/>, or else for a tick.
    /// </summary>
    /// <returns>False if no entry can be proposed: the read is to run again at once.</returns>
    public bool TryAdd(RequestStream stream, byte[]? read)
    {
        (RequestStream, long) waiter = (stream, stream.Taken + 1);
        bool waits = true;
        if (read is not null)
            waits = host.Propose(read, _ => Wake([waiter]));
        else if (_isTickUnderWay)
            _forNextTick.Add(waiter);
        else
            waits = TryTick([waiter]);

        stream.HeadRepetition = waits ? ReadRepetition.Waiting : ReadRepetition.Last;
        return waits;
    }

    private bool TryTick((RequestStream, long)[] reads) =>
        _isTickUnderWay = host.ProposeAnywhere(EntryPayload.TickBytes, fate => OnTickEnded(reads, fate));

    private void OnTickEnded((RequestStream, long)[] reads, ProposalFate fate)
    {
        (RequestStream, long)[] next = [.. _forNextTick];
        _forNextTick.Clear();
        _isTickUnderWay = false;
        bool isNextProposed = next.Length > 0 && fate == ProposalFate.Committed && TryTick(next);
        Wake(reads);
        if (!isNextProposed)
            Wake(next);
    }

    private void Wake((RequestStream Stream, long Number)[] reads)
    {
        foreach ((RequestStream stream, long number) in reads)
        {
            // The read may have been answered meanwhile, just before a later write of its pipeline.
            if (stream.Taken + 1 == number)
            {
                stream.HeadRepetition = ReadRepetition.Last;
                answers.Advance(stream, onLoan: false);
            }
        }
    }
}
