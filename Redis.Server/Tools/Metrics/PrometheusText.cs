using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Globalization;
using System.Text;

namespace Redis.Server.Tools.Metrics;

/// <summary>Exports the instruments of a meter in Prometheus's text format 0.0.4.</summary>
internal sealed class PrometheusText : IDisposable
{
    private readonly MeterListener _listener = new();
    private readonly StringBuilder _text = new();
    private readonly Lock _lock = new();
    private readonly ConcurrentQueue<PrometheusHistogram> _histograms = new();
    private string _lastMetricName = "";

    public PrometheusText(Meter meter)
    {
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            if (instrument.Meter == meter)
            {
                PrometheusHistogram? state = null;
                if (instrument is Histogram<double> histogram)
                    state = Add(histogram);

                listener.EnableMeasurementEvents(instrument, state);
            }
        };
        _listener.SetMeasurementEventCallback<long>((instrument, value, tags, _) => Write(instrument, value, tags));
        _listener.SetMeasurementEventCallback<double>((instrument, value, tags, state) =>
        {
            // A histogram reports each value as it occurs. Observable instruments report only during Scrape.
            if (state is PrometheusHistogram histogram)
                histogram.Record(value);
            else
                Write(instrument, value, tags);
        });
        _listener.Start();
    }

    public void Dispose() => _listener.Dispose();

    public HttpResource ToResource() =>
        new("text/plain; version=0.0.4; charset=utf-8", Encoding.UTF8.GetBytes(Scrape()));

    /// <summary>Reads all instruments and formats their current values.</summary>
    public string Scrape()
    {
        lock (_lock)
        {
            _text.Clear();
            _lastMetricName = "";
            _listener.RecordObservableInstruments();
            foreach (PrometheusHistogram histogram in _histograms)
                histogram.Write(_text);

            return _text.ToString();
        }
    }

    private PrometheusHistogram Add(Histogram<double> instrument)
    {
        PrometheusHistogram histogram = new(instrument);
        _histograms.Enqueue(histogram);
        return histogram;
    }

    private void Write(Instrument instrument, double value, ReadOnlySpan<KeyValuePair<string, object?>> tags)
    {
        bool isCounter = instrument.GetType().GetGenericTypeDefinition() == typeof(ObservableCounter<>);
        string name = instrument.Name.Replace('.', '_') + (isCounter ? "_total" : "");
        if (_lastMetricName != name)
        {
            _lastMetricName = name;
            _text.Append(
                CultureInfo.InvariantCulture,
                    $"# HELP {name} {instrument.Description}\n# TYPE {name} {(isCounter ? "counter" : "gauge")}\n");
        }

        _text.Append(name);
        for (int i = 0; i < tags.Length; i++)
        {
            string text = string.Create(CultureInfo.InvariantCulture, $"{tags[i].Value}")
                .Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal);
            _text.Append(i == 0 ? '{' : ',').Append(tags[i].Key).Append("=\"").Append(text).Append('"');
        }

        _text.Append(CultureInfo.InvariantCulture, $"{(tags.IsEmpty ? "" : "}")} {value}\n");
    }
}
