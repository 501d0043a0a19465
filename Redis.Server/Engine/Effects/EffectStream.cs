using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// Reports to its subscribers what each log entry changed, as deterministic commands that another server can replay.
/// Effects are recorded only while there is a subscriber, so they cost nothing otherwise. Apply thread only.
/// </summary>
internal sealed class EffectStream(CommandContext context)
{
    private Action<ReadOnlySpan<byte>>? _subscribers;

    /// <summary>Raised before each entry, while effects are recorded.</summary>
    public event Action? EntryBeginning;

    /// <summary>
    /// Raised after an entry that had effects, with its commands. The commands assume that database 0 is selected, and
    /// leave it selected. If they are long, parts of them come earlier (<see cref="IsPartial"/>).
    /// </summary>
    public event Action<ReadOnlySpan<byte>> EntryApplied
    {
        add
        {
            _subscribers += value;
            if (Recorder is null)
            {
                context.Step.Effects = Recorder = new EffectRecorder(context, this);
                context.Databases.AddObserver(Recorder);
            }
        }
        remove
        {
            _subscribers -= value;
            if (_subscribers is null && Recorder is not null)
            {
                context.Databases.RemoveObserver(Recorder);
                context.Step.Effects = Recorder = null;
            }
        }
    }

    /// <summary>The effects of the current entry; null without a subscriber.</summary>
    public EffectRecorder? Recorder { get; private set; }

    /// <summary>Whether the commands being reported will be followed by more of the same entry.</summary>
    public bool IsPartial { get; private set; }

    public static EffectStream Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new EffectStream(owner));

    public void BeginEntry()
    {
        EntryBeginning?.Invoke();
        Recorder?.Output.Clear();
    }

    /// <summary>Reports the commands that have been recorded so far.</summary>
    public void SendPart()
    {
        EffectWriter output = Recorder!.Output;
        IsPartial = true;
        _subscribers!(output.Commands.Written);
        IsPartial = false;
        output.Commands.Clear();
    }

    public void EndEntry()
    {
        if (Recorder?.Output is { Count: > 0 } output)
        {
            output.Finish();
            _subscribers!(output.Commands.Written);
        }
    }
}
