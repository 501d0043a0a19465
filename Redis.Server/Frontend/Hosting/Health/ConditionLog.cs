using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Logs a condition when it begins, when the words of its warning change (figures do not count), once a day, and when
/// it ends. Not thread-safe.
/// </summary>
internal sealed class ConditionLog(ILogger logger)
{
    // A change or an end is logged only after this time, so that a value near its threshold does not fill the log.
    private static readonly TimeSpan QuietTime = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ReminderInterval = TimeSpan.FromDays(1);

    private readonly Dictionary<HealthCondition, Episode> _episodes = [];

    /// <summary>Records that a condition holds, with its present warning.</summary>
    public void OnPresent(HealthCondition condition, string text, TimeSpan now)
    {
        if (!_episodes.TryGetValue(condition, out Episode? episode))
        {
            episode = new Episode { BeganAt = now };
            _episodes.Add(condition, episode);
        }

        episode.LastSeenAt = now;
        if (now < NextLineAt(condition, episode, text))
            return;

        episode.LastLine = new LogLine(now, text);
        LogLevel level = condition.Severity == Conditions.Notice ? LogLevel.Information : LogLevel.Warning;
        logger.Log(level, "{Alert}: {Text}", condition.Name, text);
    }

    /// <summary>Records that a condition does not hold.</summary>
    public void OnAbsent(HealthCondition condition, TimeSpan now)
    {
        if (!_episodes.TryGetValue(condition, out Episode? episode))
            return;

        // If the beginning was not logged, the end is not logged either.
        if (episode.LastLine is null)
        {
            _episodes.Remove(condition);
        }
        else if (now - episode.LastSeenAt >= QuietTime)
        {
            _episodes.Remove(condition);
            logger.LogInformation("{Alert} has ended", condition.Name);
        }
    }

    private static TimeSpan NextLineAt(HealthCondition condition, Episode episode, string text)
    {
        // If other code has logged the beginning, the first line from here is the daily reminder.
        if (episode.LastLine is not { } last)
            return episode.BeganAt + (condition.IsLoggedElsewhere ? ReminderInterval : condition.LogAfter);

        bool hasSameWords = text.Where(char.IsLetter).SequenceEqual(last.Text.Where(char.IsLetter));
        return last.At + (hasSameWords ? ReminderInterval : QuietTime);
    }

    private sealed record LogLine(TimeSpan At, string Text);

    /// <summary>A period during which a condition holds.</summary>
    private sealed class Episode
    {
        public TimeSpan BeganAt { get; init; }

        public TimeSpan LastSeenAt { get; set; }

        /// <summary>Null until the condition has been logged.</summary>
        public LogLine? LastLine { get; set; }
    }
}
