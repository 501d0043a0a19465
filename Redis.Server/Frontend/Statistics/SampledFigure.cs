namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// A figure that takes a pass over many items, such as clients or keys. It is reused for up to a second, as Redis's
/// samples are, so that frequent requests do not each pay for that pass. Apply thread only.
/// </summary>
internal sealed class SampledFigure<T>(Func<T> measure)
    where T : struct
{
    private const int MaxAgeMilliseconds = 1000;

    // A pass over this many items is cheap enough for every request.
    private const int FewItems = 64;

    // A change of the number of items by this fraction pays for a new pass.
    private const int ChangeDivisor = 8;

    private T _value;
    private long _measuredAt;
    private int _measuredItems;

    public T Read(int items)
    {
        long now = Platform.TickCount;
        bool hasChangedMuch = Math.Abs(items - _measuredItems) > items / ChangeDivisor;
        if (items <= FewItems || hasChangedMuch || now - _measuredAt >= MaxAgeMilliseconds)
        {
            _value = measure();
            _measuredAt = now;
            _measuredItems = items;
        }

        return _value;
    }
}
